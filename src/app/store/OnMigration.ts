// Lets the program around the broker learn that a start takes long because it migrates the store, or waits for
// the adoption of its former one.
import { Context } from "effect"

/** Called every few seconds meanwhile. */
export const OnMigration = Context.Reference<() => void>("emqttd/OnMigration", { defaultValue: () => () => {} })
