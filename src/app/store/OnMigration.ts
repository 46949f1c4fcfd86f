// Lets the program around the broker learn that a start takes long because it migrates the store.
import { Context } from "effect"

/** Called every few seconds during the migration. */
export const OnMigration = Context.Reference<() => void>("emqttd/OnMigration", { defaultValue: () => () => {} })
