// The parts that a program adds to a broker which runs inside it (library/). The command `emqttd` adds none.
// No settings can remove these parts, so they stay in force over each change of the settings.
import { Context } from "effect"
import type { Authenticator } from "../access/authentication/Authenticator.ts"
import type { AskedSource } from "../access/rules/AskedRules.ts"
import type { Tcp } from "../base/platform/Tcp.ts"
import type { PluginHost } from "../features/plugins/HostedPlugin.ts"

/** The first three are asked before those of the settings. */
interface Parts {
  readonly authenticator?: Authenticator | undefined
  readonly accessRules?: AskedSource | undefined
  readonly plugin?: PluginHost | undefined
  /** The listeners of these names get their sockets from here. */
  readonly transports?: ReadonlyMap<string, Tcp>
  /** False if the variables of OpenTelemetry are meant for the program. */
  readonly exportsTelemetry: boolean
}

export const ProgramParts = Context.Reference<Parts>("emqttd/ProgramParts", {
  defaultValue: () => ({ exportsTelemetry: true })
})
