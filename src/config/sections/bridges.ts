// `[bridges.<name>]`: a connection from this broker to another one, and the topics that it carries.
import { mostBridgeConnections } from "../bridgeNames.ts"
import { noSecret, type Secret } from "../Secret.ts"
import {
  addressList,
  choice,
  command,
  duration,
  filePath,
  hiddenText,
  integer,
  isMqttText,
  mqttText,
  secret,
  size,
  text,
  textList,
  truth
} from "../settingCodecs.ts"
import { withShownQuery } from "../shownAddress.ts"
import { type Fields, tableList } from "../table.ts"
import type { WhenQueueFull } from "./queue.ts"

export const bridgeDirections = ["out", "in", "both"] as const
export type BridgeDirection = (typeof bridgeDirections)[number]

/** Services whose limits the broker knows. "" = any other broker. */
export const bridgePeers = ["", "aws", "azure-iot-hub", "event-grid", "hivemq-cloud"] as const
export type BridgePeer = (typeof bridgePeers)[number]

/**
 * One entry of `[[bridges.<name>.topics]]`. The local topic is `localPrefix` followed by the topic that `filter`
 * matches.
 */
export interface BridgeTopic {
  /**
   * A topic filter without the prefixes. With "" each prefix is a whole topic, so the entry maps one topic to another.
   */
  readonly filter: string
  readonly direction: BridgeDirection
  readonly qos: 0 | 1 | 2
  readonly localPrefix: string
  readonly remotePrefix: string
  /** A suffix of the topic at the peer. Only bridges of `ctl bridges start NODE TOPIC` have it. */
  readonly remoteSuffix?: string
  /** A message that has waited longer than this is dropped. `Infinity` = it never gets too old. */
  readonly maxAgeMillis: number
}

export interface BridgeSettings {
  /** The name in `[bridges.<name>]`: 1 to 64 letters, digits, `_` and `-`. */
  readonly name: string
  /** "automatic" = connected all the time, "lazy" = only while messages wait, "manual" = after `ctl bridges start`. */
  readonly start: "automatic" | "lazy" | "manual"
  /**
   * `mqtt://`, `mqtts://`, `ws://` or `wss://`, a host, and a port if it is not the usual one. The first address is
   * preferred.
   */
  readonly addresses: ReadonlyArray<string>
  /** True = stay with an address that works, instead of going back to the first one. */
  readonly roundRobin: boolean
  readonly peer: BridgePeer
  /** "auto" = MQTT 5, and 3.1.1 if the peer refuses it. */
  readonly protocol: "auto" | "5" | "3.1.1"
  /** False = with MQTT 3.1.1 the bridge connects as an ordinary client, so the peer sends it its own messages too. */
  readonly bridgeBit: boolean
  /** "" = a name that stays the same for this cluster and bridge. */
  readonly clientId: string
  readonly username: string
  readonly password: Secret
  /** A program and its arguments. It prints the password before each connection. Empty = `password`. */
  readonly passwordCommand: ReadonlyArray<string>
  /** A PEM file with authorities; "" = those of the system. */
  readonly ca: string
  /** PEM files; "" = no client certificate. */
  readonly certificate: string
  readonly key: string
  /** The name in the TLS handshake, which the certificate must have; "" = the host of the address. */
  readonly serverName: string
  readonly alpn: ReadonlyArray<string>
  /** False = accept a certificate for another name. Its authority is still checked. */
  readonly verifyName: boolean
  readonly keepAliveMillis: number
  /** Time limit for each step of connecting. */
  readonly connectTimeoutMillis: number
  /** The peer has this time to acknowledge a message. After that, the bridge reconnects and resends the message. */
  readonly answerTimeoutMillis: number
  /** The first and the longest pause between two attempts. */
  readonly retryMinMillis: number
  readonly retryMaxMillis: number
  /** True = the peer keeps nothing for the bridge while it is away. */
  readonly cleanStart: boolean
  /** How long an MQTT 5 peer keeps the session. */
  readonly sessionExpiryMillis: number
  /** "lazy" connects when this many messages wait, and disconnects after this time without a message. */
  readonly lazyMessages: number
  readonly lazyIdleMillis: number
  /** The local user whose access rules apply to the bridge; "" = only the topics of the bridge limit its access. */
  readonly user: string
  /** The number of connections. Messages are spread over them by publisher. */
  readonly connections: number
  /** How many bridges a message may cross. */
  readonly maxHops: number
  /** False = messages go to the peer without RETAIN. */
  readonly outgoingRetain: boolean
  /**
   * The status topics, here and at the peer. They retain "1" while the bridge is connected and "0" otherwise. "" =
   * none.
   */
  readonly localStatusTopic: string
  readonly remoteStatusTopic: string
  /** The limits of the queue for the peer, for each connection. */
  readonly queueMessages: number
  readonly queueBytes: number
  readonly whenFull: WhenQueueFull
  readonly topics: ReadonlyArray<BridgeTopic>
}

export const bridgeTopicDefaults: Omit<BridgeTopic, "filter"> = {
  direction: "out",
  qos: 1,
  localPrefix: "",
  remotePrefix: "",
  maxAgeMillis: Infinity
}

export const bridgeDefaults: Omit<BridgeSettings, "name" | "addresses"> = {
  start: "automatic",
  roundRobin: false,
  peer: "",
  protocol: "auto",
  bridgeBit: true,
  clientId: "",
  username: "",
  password: noSecret,
  passwordCommand: [],
  ca: "",
  certificate: "",
  key: "",
  serverName: "",
  alpn: [],
  verifyName: true,
  keepAliveMillis: 60_000,
  connectTimeoutMillis: 10_000,
  answerTimeoutMillis: 30_000,
  retryMinMillis: 1_000,
  retryMaxMillis: 60_000,
  cleanStart: false,
  sessionExpiryMillis: 7 * 24 * 3_600_000,
  lazyMessages: 1,
  lazyIdleMillis: 60_000,
  user: "",
  connections: 1,
  maxHops: 3,
  outgoingRetain: true,
  localStatusTopic: "",
  remoteStatusTopic: "",
  queueMessages: 10_000_000,
  queueBytes: 10 * 1024 ** 3,
  whenFull: "drop_oldest",
  topics: []
}

const anyText = text("a text", (value) => !value.includes("\0"))
const list = textList("texts", (value) => value !== "")
/** AWS takes a token as a query in the user name. */
const userName = hiddenText("a text of at most 65,535 bytes", isMqttText, withShownQuery)
const pemFile = filePath(`a PEM file, or "" for none`)

export const bridgeTopic: Fields<Omit<BridgeTopic, "remoteSuffix">> = {
  filter: ["filter", mqttText],
  direction: ["direction", choice(bridgeDirections)],
  qos: ["qos", choice([0, 1, 2])],
  localPrefix: ["local_prefix", mqttText],
  remotePrefix: ["remote_prefix", mqttText],
  maxAgeMillis: ["max_age", duration({ minimum: "1s", maximum: "3650d", never: true })]
}

/** bridgeFaults.ts reports entries without a filter. */
const topics = tableList(
  `a list of tables, as in [[bridges.NAME.topics]] or [{"filter": "sensors/#"}]`,
  bridgeTopic,
  { filter: "", ...bridgeTopicDefaults }
)

export const bridge: Fields<Omit<BridgeSettings, "name">> = {
  start: ["start", choice(["automatic", "lazy", "manual"])],
  // bridgeFaults.ts checks each address and says what is wrong with it.
  addresses: ["addresses", addressList("addresses, as in mqtts://broker.example:8883")],
  roundRobin: ["round_robin", truth],
  peer: ["peer", choice(bridgePeers)],
  protocol: ["protocol", choice(["auto", "5", "3.1.1"])],
  bridgeBit: ["bridge_bit", truth],
  clientId: ["client_id", mqttText],
  username: ["username", userName],
  password: ["password", secret],
  passwordCommand: ["password_command", command],
  ca: ["ca", pemFile],
  certificate: ["certificate", pemFile],
  key: ["key", pemFile],
  serverName: ["server_name", anyText],
  alpn: ["alpn", list],
  verifyName: ["verify_name", truth],
  keepAliveMillis: ["keep_alive", duration({ minimum: "5s", maximum: "18h" })],
  connectTimeoutMillis: ["connect_timeout", duration({ minimum: "100ms", maximum: "10m" })],
  answerTimeoutMillis: ["answer_timeout", duration({ minimum: "1s", maximum: "1h" })],
  retryMinMillis: ["retry_min", duration({ minimum: "100ms", maximum: "1h" })],
  retryMaxMillis: ["retry_max", duration({ minimum: "100ms", maximum: "1d" })],
  cleanStart: ["clean_start", truth],
  sessionExpiryMillis: ["session_expiry", duration({ minimum: "0s", maximum: "3650d", never: true })],
  lazyMessages: ["lazy_messages", integer(1, 10_000_000)],
  lazyIdleMillis: ["lazy_idle", duration({ minimum: "1s", maximum: "1d" })],
  user: ["user", mqttText],
  connections: ["connections", integer(1, mostBridgeConnections)],
  maxHops: ["max_hops", integer(1, 100)],
  outgoingRetain: ["outgoing_retain", truth],
  localStatusTopic: ["local_status_topic", mqttText],
  remoteStatusTopic: ["remote_status_topic", mqttText],
  queueMessages: ["queue_messages", integer(1, 100_000_000)],
  queueBytes: ["queue_bytes", size(64 * 1024, 16 * 1024 ** 4)],
  whenFull: ["when_full", choice(["drop_oldest_qos0_first", "drop_oldest", "drop_newest"])],
  topics: ["topics", topics]
}
