// The settings of one bridge, for emqttd and for Mosquitto. A test that fails with emqttd can be tried with Mosquitto's
// bridge: that tells a wrong test from a wrong bridge.
import type { Make } from "./RestartedBroker.ts"

export interface Mapping {
  readonly filter: string
  readonly direction: "out" | "in" | "both"
  /** 2 if nothing is said, so that nothing arrives twice. */
  readonly qos?: 0 | 1 | 2
  readonly localPrefix?: string
  readonly remotePrefix?: string
}

export interface BridgeOptions {
  readonly name: string
  /** A port of loopback. */
  readonly port: number
  readonly protocol?: "5" | "3.1.1"
  readonly mappings: ReadonlyArray<Mapping>
  /** More lines of its table, as in `answer_timeout = "1s"`. Only for emqttd. */
  readonly more?: ReadonlyArray<string>
}

const emqttd = ({ mappings, more = [], name, port, protocol }: BridgeOptions): ReadonlyArray<string> => [
  `[bridges.${name}]`,
  `addresses = ["mqtt://127.0.0.1:${port}"]`,
  `retry_min = "100ms"`,
  `retry_max = "500ms"`,
  ...(protocol === undefined ? [] : [`protocol = "${protocol}"`]),
  ...more,
  ...mappings.flatMap(({ direction, filter, localPrefix = "", qos = 2, remotePrefix = "" }) => [
    `[[bridges.${name}.topics]]`,
    `filter = ${JSON.stringify(filter)}`,
    `direction = "${direction}"`,
    `qos = ${qos}`,
    `local_prefix = ${JSON.stringify(localPrefix)}`,
    `remote_prefix = ${JSON.stringify(remotePrefix)}`
  ])
]

const mosquitto = ({ mappings, name, port, protocol = "3.1.1" }: BridgeOptions): ReadonlyArray<string> => [
  `connection ${name}`,
  `address 127.0.0.1:${port}`,
  `remote_clientid ${name}`,
  "cleansession false",
  "restart_timeout 1",
  "notifications false",
  `bridge_protocol_version mqttv${protocol.replaceAll(".", "")}${protocol === "5" ? "0" : ""}`,
  ...mappings.map(({ direction, filter, localPrefix = "", qos = 2, remotePrefix = "" }) =>
    `topic ${filter || '""'} ${direction} ${qos} ${localPrefix || '""'} ${remotePrefix || '""'}`
  )
]

export const bridgeSettings = (make: Make, ...bridges: ReadonlyArray<BridgeOptions>): string =>
  bridges.flatMap(make === "emqttd" ? emqttd : mosquitto).join("\n")
