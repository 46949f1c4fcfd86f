// `[bridges.<name>]`: a connection from this broker to another one, and the topics that it carries.
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { whenFull } from "../../../config/sections/queue.ts"
import { maxBridgeConnections } from "../../../config/sessionIds.ts"
import {
  addressList,
  choice,
  command,
  duration,
  hiddenText,
  integer,
  isMqttText,
  mqttText,
  pemFile,
  secret,
  size,
  text,
  trueOrFalse,
  wordList
} from "../../../config/settingCodecs.ts"
import { withShownQuery } from "../../../config/shownAddress.ts"
import {
  defaultsOf,
  type Named,
  namedSection,
  onlyIf,
  setting,
  tableCodec,
  tableList,
  type ValuesOf
} from "../../../config/table.ts"
import { presetNames, type RemoteLimits, remoteLimits } from "./remoteLimits.ts"

export const bridgeDirections = ["out", "in", "both"] as const

const anyText = text("a text")
/** AWS takes a token as a query in the user name. */
const userName = hiddenText("a text of at most 65,535 bytes", isMqttText, withShownQuery)

const topicFields = {
  filter: setting("filter", "Filter", mqttText, "")`
    The topics, as in "sensors/#". Required. With "" both prefixes are whole topics, and the bridge maps one to the
    other.`,
  direction: setting("direction", "Direction", choice(bridgeDirections), "out")`
    The way that the messages go. "out": from here to the remote broker. "in": from there to here. "both": each way.`,
  qos: setting("qos", "QoS", choice([0, 1, 2]), 1)`
    The highest QoS of these messages: 0, 1 or 2. With 0, messages are lost when the connection ends.`,
  localPrefix: setting("local_prefix", "Local prefix", mqttText, "")`
    The beginning of the topic here, as in "cloud/". It usually ends with "/".`,
  remotePrefix: setting("remote_prefix", "Remote prefix", mqttText, "")`
    The beginning of the topic at the remote broker, as in "plant-1/".`,
  maxAgeMillis: setting("max_age", "Maximum age", duration("1s", "3650d", "never"), "never")`
    A message that has waited longer for the remote broker is dropped, {range}. "never" = it is kept. Set it for
    commands that are dangerous when they are late. Not for "in": see session_expiry.`
}

const listOfTopics = `a list of tables, as in [[bridges.NAME.topics]] or [{"filter": "sensors/#"}]`

const fields = {
  start: setting("start", "When to connect", choice(["automatic", "lazy", "manual"]), "automatic")`
    When the bridge connects to the remote broker. "automatic": always connected. "lazy": connected only while
    messages wait for the remote broker, so it receives nothing in between. "manual": connected after \`emqttd ctl
    bridges start\`.`,
  // bridgeErrors.ts checks each address and says what is wrong with it.
  addresses: setting("addresses", "Addresses", addressList("addresses, as in mqtts://broker.example:8883"), [])`
    The address of the remote broker. Required. If the list has several, the bridge prefers the first one, and uses
    the next when that does not respond.

    An address begins with mqtt:// (port 1883), mqtts:// (TLS, port 8883), ws:// (WebSocket, port 80) or wss://
    (WebSocket with TLS, port 443). For another port, add it after the host, as in "mqtts://broker.example:8884". The
    default path for WebSocket is /mqtt.`,
  roundRobin: setting("round_robin", "Stay at the other address", trueOrFalse, false)`
    Whether the bridge stays at another address when the first one is back. false: while the bridge uses another
    address, it returns to the first one as soon as that responds. true: it stays where it is until the connection
    ends.`,
  peer: setting("peer", "Cloud service", choice(presetNames), "")`
    The cloud service at the other end: "aws" (AWS IoT Core), "azure-iot-hub", "event-grid" (Azure Event Grid) or
    "hivemq-cloud". The bridge then respects its limits, and the broker refuses settings that cannot work there. "" =
    any broker. Default: the service whose host name is in addresses.`,
  protocol: setting("protocol", "MQTT version", choice(["auto", "5", "3.1.1"]), "auto")`
    The version of MQTT that the bridge uses: "5" or "3.1.1". "auto" = 5, or 3.1.1 if the remote broker refuses 5.`,
  bridgeBit: setting("bridge_bit", "Announce as a bridge", trueOrFalse, true)`
    With MQTT 3.1.1, the bridge tells the remote broker that it is a bridge. false: it connects as an ordinary client.
    That broker then echoes the bridge's own messages, and clears RETAIN on live ones.`,
  clientId: setting("client_id", "Client id", mqttText, "")`
    The client id at the remote broker. No other client there may use the same id. With "", the broker makes an id
    that stays the same for this bridge.`,
  username: setting("username", "User name", userName, "")`
    The user name at the remote broker.`,
  password: setting("password", "Password", secret, "")`
    The password at the remote broker: a text, or "file://PATH" for a file with it. Logs and dumps do not show it.`,
  passwordCommand: setting("password_command", "Password command", command, [])`
    A program that prints the password: its path and its arguments, as in ["/usr/local/bin/sas-token", "plant-1"]. The
    bridge runs it before each connection and uses its output as the password, for tokens that expire.`,
  ca: setting("ca", "CA certificates", pemFile, "")`
    A PEM file with the CAs that may sign the remote broker's certificate. "" = those of the system.`,
  certificate: setting("certificate", "Client certificate", pemFile, "")`
    A PEM file with the certificate of this bridge, followed by its chain. "" = none.`,
  key: setting("key", "Private key", pemFile, "")`
    A PEM file with the private key of the certificate.`,
  serverName: setting("server_name", "Server name", anyText, "", "trust")`
    The name that the remote broker's certificate must have, and that the bridge asks for in the TLS handshake. "" = the
    host in the address.`,
  alpn: setting("alpn", "ALPN protocols", wordList("texts"), [])`
    Protocol names for ALPN. Some services need one on port 443.`,
  verifyName: setting("verify_name", "Verify the server name", trueOrFalse, true, "trust")`
    Whether the certificate must have the name of the remote broker. false: accepts a certificate for another name.
    Its CA is still checked.`,
  keepAliveMillis: setting("keep_alive", "Keep alive", duration("5s", "18h"), "1m")`
    The bridge sends something at least this often, {range}. If the remote broker does not respond, the bridge connects
    again.`,
  connectTimeoutMillis: setting("connect_timeout", "Time limit for connecting", duration("100ms", "10m"), "10s")`
    Time limit for each step of connecting: name, TCP, TLS, response to CONNECT. {range}.`,
  answerTimeoutMillis: setting("answer_timeout", "Time limit for acknowledgements", duration("1s", "1h"), "30s")`
    The remote broker has this time to acknowledge a message that has arrived there, and the link may make no progress
    for this time while a response is due, {range}. After it, the bridge connects again and repeats the message. A
    transfer that keeps moving may take longer.`,
  retryMinMillis: setting("retry_min", "First retry pause", duration("100ms", "1h"), "1s")`
    The pause before the second attempt to connect, {range}. Later pauses are longer, up to retry_max, and vary at
    random, so that not all bridges come back at once.`,
  retryMaxMillis: setting("retry_max", "Longest retry pause", duration("100ms", "1d"), "1m")`
    The longest pause between two attempts, {range}.`,
  cleanStart: setting("clean_start", "Clean start", trueOrFalse, false)`
    Whether each connection begins a new session at the remote broker. true: the remote broker keeps no messages for
    the bridge while it is not connected. Outgoing messages wait here in any case.`,
  sessionExpiryMillis: setting("session_expiry", "Session expiry", duration("0s", "3650d", "never"), "7d")`
    How long a remote MQTT 5 broker keeps messages for the disconnected bridge, {range} or "never" (for ever). Some
    services keep them for a shorter time.`,
  lazyMessages: setting("lazy_messages", "Messages until it connects", integer(1, 10_000_000), 1)`
    A lazy bridge connects when this many messages wait, {range}.`,
  lazyIdleMillis: setting("lazy_idle", "Idle time until it disconnects", duration("1s", "1d"), "1m")`
    A lazy bridge disconnects after this time without a message, {range}.`,
  user: setting("user", "Local user", mqttText, "")`
    The local user whose access rules apply to the messages that the bridge publishes and receives here. "" = it may use
    all topics of its table.`,
  connections: setting("connections", "Connections", integer(1, maxBridgeConnections), 1)`
    Connections to the remote broker, {range}, each with its own client id. The messages of one publisher stay on one
    connection and in order. Raise it if one connection is too slow.`,
  maxHops: setting("max_hops", "Maximum hops", integer(1, 100), 3)`
    Bridges that a message may cross, {range}. It ends loops of three and more brokers. MQTT 5 only.`,
  outgoingRetain: setting("outgoing_retain", "Send the retain flag", trueOrFalse, true)`
    Whether messages keep their retain flag on the way out. false: messages and the status go to the remote broker
    without RETAIN, for brokers that refuse it.`,
  mapResponseTopic: setting("map_response_topic", "Map the Response Topic", trueOrFalse, true)`
    Whether the Response Topic of MQTT 5 gets the prefixes of the topics too. Then a reply finds its way back, and the
    remote broker cannot aim it outside of local_prefix. Switch it off only if your services change the prefix themselves.`,
  localStatusTopic: setting("local_status_topic", "Local status topic", mqttText, "")`
    A topic here that shows whether this bridge is connected: "1" or "0", retained. "" = none.`,
  remoteStatusTopic: setting("remote_status_topic", "Remote status topic", mqttText, "")`
    A status topic at the remote broker: "0" is the will of the bridge. "" = none.`,
  queueMessages: setting("queue_messages", "Maximum queued messages", integer(1, 100_000_000), 10_000_000)`
    Messages that may wait for each connection, {range}. At this limit, when_full decides which message is dropped.
    Every drop is counted, and the log warns before.`,
  queueBytes: setting("queue_bytes", "Maximum queue size", size("64KiB", "16TiB"), "10GiB")`
    The size of the waiting messages on disk, {range}.`,
  whenFull: setting("when_full", "When the queue is full", whenFull, "drop_oldest")`
    Which message is dropped when the queue is full: "drop_oldest", "drop_newest" or "drop_oldest_qos0_first", as in
    [queue].`,
  // bridgeErrors.ts reports entries without a filter.
  topics: tableList("topics", "Topics", listOfTopics, topicFields)`
    The topics that cross the bridge. Each entry has a filter, and a direction: "out" to the remote broker, "in" from
    it, or "both".

    A bridge may have up to 1,000 entries. To rename topics, give an entry prefixes: with the filter "sensors/#" and
    the remote_prefix "plant-1/", the local topic sensors/a is plant-1/sensors/a at the remote broker.`
}

export const bridgeDefaults = defaultsOf(fields)

const presetsWith = (has: (limits: RemoteLimits) => boolean) => presetNames.filter((one) => has(remoteLimits(one)))

export const bridges = namedSection({
  example: "cloud",
  canWait: true,
  keepsFiles: true,
  suggested: "first",
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Bridges connect this broker to others and carry messages between them (docs/concepts/bridges.md). Each table
    [bridges.NAME] is one bridge. NAME has 1 to 64 letters, digits, - and _. Messages for the remote broker are on disk
    before their publisher gets its acknowledgement. They wait there while the remote broker cannot be reached. A reload
    starts, stops and changes the bridges that differ, and keeps their messages. In the sample config file, uncomment
    both headers of the bridge.`,
  conditions: [
    onlyIf(fields.start, ["lazy"], fields.lazyMessages, fields.lazyIdleMillis),
    onlyIf(fields.protocol, ["auto", "5"], fields.sessionExpiryMillis, fields.maxHops),
    onlyIf(fields.protocol, ["auto", "3.1.1"], fields.bridgeBit),
    onlyIf(fields.peer, presetsWith(({ knowsBridgeBit }) => knowsBridgeBit), fields.bridgeBit),
    onlyIf(
      fields.peer,
      presetsWith(({ speaksMqtt5 }) => speaksMqtt5),
      fields.protocol,
      fields.sessionExpiryMillis,
      fields.maxHops
    ),
    onlyIf(fields.peer, presetsWith(({ retainAvailable }) => retainAvailable), fields.outgoingRetain),
    onlyIf(fields.peer, presetsWith(({ maxConnections }) => maxConnections > 1), fields.connections)
  ],
  fields
}, tableCodec(fields, bridgeDefaults))

export type BridgeTopic = ValuesOf<typeof topicFields> & {
  /** A suffix of the topic at the remote broker. Only bridges of `ctl bridges start NODE TOPIC` have it. */
  readonly remoteSuffix?: string
}

export type BridgeSettings = Named<Omit<ValuesOf<typeof fields>, "topics">> & Dialling & {
  readonly topics: ReadonlyArray<BridgeTopic>
}

const { filter: _, ...bridgeTopicDefaults } = defaultsOf(topicFields)
export { bridgeTopicDefaults }
