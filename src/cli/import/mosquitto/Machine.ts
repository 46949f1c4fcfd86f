// The meaning of mosquitto.conf depends on these properties too, besides its lines. readMosquitto.ts finds them out.
import type { DynamicSecurity } from "../../../access/dynamicSecurity/parseDynamicSecurity.ts"

export interface Machine {
  /** Mosquitto makes the client id of a bridge from it. */
  readonly hostName: string
  readonly hasIpv6: boolean
  /** The files that `plugin_opt_config_file` names, by their paths. A text says why a file cannot be read. */
  readonly dynamicSecurity: ReadonlyMap<string, DynamicSecurity | string>
}
