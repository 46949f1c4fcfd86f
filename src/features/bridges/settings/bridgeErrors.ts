// Checks of `[bridges.<name>]` that need several settings. They find missing settings, topics that cannot work or would
// loop, and values that a cloud service refuses. Pure; used by decodeSettings, and for a bridge that the management API
// adds.
import { Redacted } from "effect"
import { type DialAddress, dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { formatDuration } from "../../../base/std/Quantity.ts"
import { describeValue } from "../../../config/settingCodecs.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { CrossError } from "../../../config/SettingsDeclaration.ts"
import type { Path } from "../../../config/SettingsSource.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import {
  hasWildcard,
  isSystemTopic,
  parseSharedFilter,
  validateTopicFilter,
  validateTopicName
} from "../../../mqtt/Topic.ts"
import { intersection, overlaps } from "../../../mqtt/topicRelations.ts"
import { azureDevice, azureTopics } from "./bridgePresets.ts"
import type { BridgeSettings, BridgeTopic } from "./bridges.ts"
import { type RemoteLimits, remoteLimits, topicError } from "./remoteLimits.ts"

/** Each entry is compared with the others, so their number has a limit. */
const maxTopics = 1000

/**
 * `causes` are other keys that contribute to the error. If the user did not write the main key, the error names one of
 * these keys.
 */
type Report = (key: string, message: string, ...causes: ReadonlyArray<string>) => void

export const bridgeErrors = ({ bridges }: Settings): ReadonlyArray<CrossError> => {
  const found: Array<CrossError> = []
  const names = new Map<string, string>()
  const neighbours = new Map<string, Array<BridgeSettings>>()
  for (const bridge of bridges) {
    const { addresses, name, topics } = bridge
    const table = ["bridges", name]
    const report: Report = (key, message, ...causes) =>
      found.push({ paths: [...[key, ...causes].map((one) => [...table, one]), table], message })
    const other = names.get(name.toLowerCase())
    names.set(name.toLowerCase(), name)
    if (!/^[A-Za-z0-9_-]{1,64}$/.test(name)) {
      found.push({ paths: [table], message: "a bridge's name has 1 to 64 letters a-z, digits, - and _" })
    } else if (other !== undefined) {
      found.push({
        paths: [table],
        message: `differs from bridges.${other} only in capital letters; the environment only sets names without them`
      })
    }
    const limits = remoteLimits(bridge.peer)
    checkConnection(bridge, limits, report)
    checkTopics(bridge, limits, table, found)
    if (topics.length > maxTopics) continue
    const destinations = new Set(addresses.flatMap((address) => destinationOf(address) ?? []))
    const near = new Set([...destinations].flatMap((destination) => neighbours.get(destination) ?? []))
    for (const neighbour of near) {
      checkNeighbours(bridge, neighbour, found)
      checkNeighbours(neighbour, bridge, found)
    }
    for (const destination of destinations) getOrInsert(neighbours, destination, () => []).push(bridge)
  }
  return found
}

const destinationOf = (address: string): string | undefined => {
  const read = dialAddress(address)
  return read instanceof InputError ? undefined : `${read.host.toLowerCase()} ${read.port}`
}

const checkConnection = (bridge: BridgeSettings, limits: RemoteLimits, report: Report): void => {
  const { addresses, keepAliveMillis, password, passwordCommand, protocol, retryMaxMillis, retryMinMillis } = bridge
  if (addresses.length === 0) {
    report("addresses", `missing: the address of the remote broker, as in ["mqtts://broker.example"]`)
  }
  const read: Array<DialAddress> = []
  for (const address of addresses) {
    const one = dialAddress(address)
    if (!(one instanceof InputError)) read.push(one)
    else {
      const advice = address.includes("@") ? "; user name and password have settings of their own" : ""
      report("addresses", `${describeValue(shownAddress(address))}: ${one.reason}${advice}`)
    }
  }
  if (retryMinMillis > retryMaxMillis) report("retry_min", "is longer than retry_max", "retry_max")
  for (const [given, missing] of [["certificate", "key"], ["key", "certificate"]] as const) {
    if (bridge[given] !== "" && bridge[missing] === "") report(missing, `missing: ${given} needs it`, given)
  }
  const ofTls = (["ca", "certificate"] as const).find((key) => bridge[key] !== "")
  if (read.some(({ isSecure }) => !isSecure)) {
    if (limits.needsTls) report("addresses", `${limits.service} needs TLS: write mqtts:// or wss://`)
    else if (ofTls !== undefined) report("addresses", `${ofTls} needs TLS: write mqtts:// or wss://`)
  }
  const hasPassword = Redacted.value(password) !== "" || passwordCommand.length > 0
  if (Redacted.value(password) !== "" && passwordCommand.length > 0) {
    report("password_command", "password is set too: remove one of them")
  }
  if (hasPassword && bridge.username === "" && protocol === "3.1.1") {
    report("username", "missing: MQTT 3.1.1 has no password without a user name", "password", "password_command")
  }
  const { localStatusTopic, remoteStatusTopic } = bridge
  if (localStatusTopic !== "" && (!validateTopicName(localStatusTopic) || isSystemTopic(localStatusTopic))) {
    report("local_status_topic", "expected a topic without + and #, and not under $SYS")
  }
  if (remoteStatusTopic !== "") {
    const error = validateTopicName(remoteStatusTopic) ? topicError(limits, remoteStatusTopic) : "a wildcard"
    if (error !== undefined) report("remote_status_topic", `${describeValue(remoteStatusTopic)} has ${error}`)
  }
  const { maxClientIdBytes, maxConnections, maxKeepAliveSeconds, service } = limits
  if (service === "") return
  if (keepAliveMillis > maxKeepAliveSeconds * 1000) {
    report("keep_alive", `${service} accepts at most "${formatDuration(maxKeepAliveSeconds * 1000)}"`)
  }
  if (protocol === "5" && !limits.speaksMqtt5) report("protocol", `${service} only speaks MQTT 3.1.1`)
  if (bridge.connections > maxConnections) report("connections", `${service} accepts one connection of a client`)
  if (Buffer.byteLength(bridge.clientId) > maxClientIdBytes) {
    report("client_id", `${service} accepts at most ${maxClientIdBytes} bytes`)
  }
  if (bridge.peer === "azure-iot-hub") checkAzure(bridge, hasPassword, report)
}

const checkAzure = ({ certificate, clientId, username }: BridgeSettings, hasPassword: boolean, report: Report) => {
  if (clientId === "") report("client_id", "missing: Azure IoT Hub needs the id of the device")
  else if (azureDevice(username) !== clientId) {
    report("username", `expected "HUB.azure-devices.net/${clientId}/?api-version=2021-04-12"`)
  }
  if (!hasPassword && certificate === "") {
    report("password_command", "missing: Azure IoT Hub needs a SAS token as password, or a certificate")
  }
}

const checkTopics = (
  bridge: BridgeSettings,
  limits: RemoteLimits,
  table: Path,
  found: Array<CrossError>
): void => {
  const { connections, name, protocol, topics } = bridge
  const list = [...table, "topics"]
  if (topics.length === 0) {
    found.push({ paths: [list, table], message: `missing: a bridge needs a table [[bridges.${name}.topics]]` })
  }
  if (topics.length > maxTopics) {
    found.push({ paths: [list, table], message: `more than ${maxTopics} entries: use wildcards` })
    return
  }
  const reportAt = (index: number): Report => (key, message) => {
    const entry = [...list, String(index)]
    found.push({ paths: [[...entry, key], entry, list, table], message })
  }
  for (const [index, topic] of topics.entries()) {
    const report = reportAt(index)
    const error = filterError(topic)
    if (error !== undefined) report(...error)
    else checkTopicOfService(bridge, topic, limits, report)
  }
  const filters = topics.filter(({ direction }) => direction !== "out").length
  if (filters > limits.maxFilters) {
    found.push({ paths: [list, table], message: `${limits.service} accepts at most ${limits.maxFilters} filters` })
  }
  // With MQTT 5, the remote broker does not return messages to the connection that sent them. A property marks the
  // messages of other connections.
  const isMarked = protocol !== "3.1.1" || (limits.knowsBridgeBit && connections === 1)
  if (isMarked || bridge.peer === "azure-iot-hub") return
  for (const index of loopsBetween(topics, topics)) {
    reportAt(index)(
      "direction",
      `${
        limits.service || "the remote broker"
      } would send the bridge its own messages again, in a loop. Write protocol = "auto"${
        limits.knowsBridgeBit ? " or connections = 1" : ""
      }, or use one entry for each direction: remote_prefix = "${name}/out/" and remote_prefix = "${name}/in/"`
    )
  }
}

/** Returns the key to blame and what is wrong with it. */
const filterError = (
  { direction, filter, localPrefix, maxAgeMillis, remotePrefix }: BridgeTopic
): readonly [key: string, message: string] | undefined => {
  if (filter === "" && (localPrefix === "" || remotePrefix === "")) {
    const otherWay = localPrefix + remotePrefix === "" ? "" : ", or both prefixes to give one topic another name"
    return ["filter", `missing: a filter such as "sensors/#"${otherWay}`]
  }
  const shared = parseSharedFilter(localPrefix + filter)
  if (shared === undefined || shared.group !== undefined || shared.local) {
    return ["filter", "a bridge has subscriptions of its own: write the filter without $share, $queue or $local"]
  }
  for (const [key, prefix] of [["local_prefix", localPrefix], ["remote_prefix", remotePrefix]] as const) {
    if (hasWildcard(prefix)) return [key, "a prefix cannot contain + or #"]
    if (validateTopicFilter(prefix + filter)) continue
    const whole = describeValue(prefix + filter)
    return prefix === "" || !validateTopicFilter(filter)
      ? ["filter", `${whole} is not a valid topic filter`]
      : [key, `${whole} is not a valid topic filter; a prefix usually ends with "/"`]
  }
  if (direction === "in" && maxAgeMillis !== Infinity) {
    return ["max_age", "only counts for messages to the remote broker; session_expiry limits the others"]
  }
  return direction !== "out" && isSystemTopic(localPrefix + filter)
    ? ["local_prefix", `only the broker publishes under $SYS: choose another prefix, such as "peer/"`]
    : undefined
}

const checkTopicOfService = (
  { clientId, peer }: BridgeSettings,
  { direction, filter, qos, remotePrefix }: BridgeTopic,
  limits: RemoteLimits,
  report: Report
): void => {
  const { maximumQoS, service } = limits
  const remote = remotePrefix + filter
  if (qos > maximumQoS) report("qos", `${service} accepts at most QoS ${maximumQoS}`)
  // An outgoing "a/#" also matches "a", so its "#" does not count as a level. For incoming messages the remote broker
  // gets the whole filter, so its "#" counts.
  const error = topicError(limits, direction === "out" ? remote.replace(/\/#$/, "") : remote)
  if (error !== undefined) report("filter", `${describeValue(remote)} has ${error}, which ${service} refuses`)
  if (peer !== "azure-iot-hub" || clientId === "") return
  const { commands: from, events: to } = azureTopics(clientId)
  const isFree = remote.startsWith("$iothub/")
  if (direction !== "in" && !isFree && !remote.startsWith(to)) {
    report("remote_prefix", `Azure IoT Hub only accepts messages to "${to}"`)
  } else if (direction !== "out" && !isFree && !remote.startsWith(from)) {
    report("remote_prefix", `Azure IoT Hub only sends messages from "${from}#"`)
  }
}

/**
 * The remote broker sees two bridges as two clients, so it sends each bridge the messages of the other. With MQTT 5, a
 * property marks messages that have been here.
 */
const checkNeighbours = (a: BridgeSettings, b: BridgeSettings, found: Array<CrossError>): void => {
  if (a.protocol !== "3.1.1" && b.protocol !== "3.1.1") return
  const [index] = loopsBetween(a.topics, b.topics)
  if (index === undefined) return
  const list = ["bridges", a.name, "topics"]
  found.push({
    paths: [[...list, String(index), "filter"], [...list, String(index)], list, ["bridges", b.name, "topics"]],
    message:
      `bridges.${b.name} would send these messages back to the same remote broker, in a loop. Write protocol = "auto" for both, or put their topics into one bridge`
  })
}

/**
 * Applies a mapping to the topics that match `topics`, and returns the result. Returns undefined if it applies to none.
 */
const carried = (topics: string | undefined, filter: string, from: string, to: string): string | undefined => {
  const own = topics === undefined ? undefined : intersection(topics, from + filter)
  // "a/#" also matches "a", which does not begin with the prefix "a/".
  return own?.startsWith(from) ? to + own.slice(from.length) : undefined
}

/** If a message still comes back after this number of rounds, it would loop for ever. */
const rounds = 4

/** Returns true if the remote's messages would loop for ever: in through one mapping and out through the other. */
const returns = (incoming: BridgeTopic, outgoing: BridgeTopic): boolean => {
  let remote: string | undefined = incoming.remotePrefix + incoming.filter
  for (let round = 0; round < rounds && remote !== undefined; round++) {
    const local = carried(remote, incoming.filter, incoming.remotePrefix, incoming.localPrefix)
    remote = carried(local, outgoing.filter, outgoing.localPrefix, outgoing.remotePrefix)
  }
  return remote !== undefined && intersection(remote, incoming.remotePrefix + incoming.filter) !== undefined
}

/** Returns the numbers of the incoming mappings of `a` whose messages `b` sends back to the same remote broker. */
const loopsBetween = (
  a: ReadonlyArray<BridgeTopic>,
  b: ReadonlyArray<BridgeTopic>
): ReadonlyArray<number> => {
  const outgoing = b.filter(({ direction }) => direction !== "in")
    .map((topic) => ({ topic, local: topic.localPrefix + topic.filter }))
  return a.flatMap((topic, index) => {
    if (topic.direction === "out") return []
    const mine = topic.localPrefix + topic.filter
    // Most pairs have nothing in common, and this comparison is much faster.
    return outgoing.some((one) => overlaps(mine, one.local) && returns(topic, one.topic)) ? [index] : []
  })
}
