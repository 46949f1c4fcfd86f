// The parts that a program adds to a broker which runs inside it (library/). The command `emqttd` adds none.
// No settings can remove these parts, so they stay in force over each change of the settings.
import { Context } from "effect"
import type { Authenticator } from "../access/authentication/Authenticator.ts"
import type { AskedSource } from "../access/rules/AskedRules.ts"
import type { Tcp } from "../base/platform/Tcp.ts"

/** The first two are asked before those of the settings. */
interface Parts {
  readonly authenticator?: Authenticator | undefined
  readonly accessRules?: AskedSource | undefined
  /** The listeners of these names get their sockets from here. */
  readonly transports?: ReadonlyMap<string, Tcp>
}

export const ProgramParts = Context.Reference<Parts>("emqttd/ProgramParts", {
  defaultValue: () => ({})
})
