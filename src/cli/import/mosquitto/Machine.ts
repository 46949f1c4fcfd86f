// The meaning of mosquitto.conf depends on these properties too, besides its lines. readMosquitto.ts finds them out.
import type { DynamicSecurity } from "../../../access/dynamicSecurity/parseDynamicSecurity.ts"
import type { InputError } from "../../../std/InputError.ts"

export interface Machine {
  /** Mosquitto makes the client id of a bridge from it. */
  readonly hostName: string
  readonly hasIpv6: boolean
  /** The files that `plugin_opt_config_file` names, by their paths. */
  readonly dynamicSecurity: ReadonlyMap<string, DynamicSecurity | InputError>
}
