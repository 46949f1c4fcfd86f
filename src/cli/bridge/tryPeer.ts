// Connects to one address of a bridge step by step, as the bridge would, and reports each step that works.
// Invariant: the running bridge at the same peer is not disturbed, unless the caller uses its client id.
import { Data, Effect } from "effect"
import { lookup } from "node:dns"
import { isIP } from "node:net"
import type { PeerAccess } from "../../bridge/peerAccess.ts"
import { PeerHabits } from "../../bridge/PeerHabits.ts"
import type { LoginParts, PeerLogin } from "../../bridge/peerLogin.ts"
import { connectPacket, loginOf, waysTo } from "../../bridge/peerLogin.ts"
import { bridgeOptions, unsupportedReason } from "../../bridge/PeerSubscriptions.ts"
import { TopicMappings } from "../../bridge/topics/TopicMappings.ts"
import { peerLimits } from "../../config/peerLimits.ts"
import type { BridgeSettings } from "../../config/Settings.ts"
import { shownPath } from "../../config/shownAddress.ts"
import { decodeAcknowledgement } from "../../mqtt/acknowledgement.ts"
import { ByteReader } from "../../mqtt/ByteReader.ts"
import { decodeConnack, type ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import { encodeSubscribe, pingreq, SubscriptionOption } from "../../mqtt/encodeClient.ts"
import { writePublish } from "../../mqtt/encodePublish.ts"
import type { FrameReader } from "../../mqtt/FrameReader.ts"
import { Message } from "../../mqtt/Message.ts"
import { Output } from "../../mqtt/Output.ts"
import { PacketType, type QoS } from "../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"
import type { DialWatch, SeenCertificate } from "../../platform/dial.ts"
import { type DialAddress, dialAddress } from "../../platform/dialAddress.ts"
import { dialFailure } from "../../platform/dialFailure.ts"
import { PeerDialogue, type PeerSilent } from "./PeerDialogue.ts"
import type { Step, StepName } from "./Step.ts"

export class StepFailed extends Data.TaggedError("StepFailed")<{
  readonly step: StepName
  /** The code of the system or of TLS, or the name of MQTT's reason code. "" = the peer gave none. */
  readonly code: string
  readonly reason: string
  /** The certificate of the peer, if it has shown one. */
  readonly certificate?: SeenCertificate | undefined
}> {}

export interface PeerTrial extends Pick<LoginParts, "brokerName" | "connection"> {
  readonly settings: BridgeSettings
  readonly access: PeerAccess
  readonly address: string
  readonly clientId: string
  /** True if the test uses the client id of the bridge. Then the session at the peer must stay unchanged. */
  readonly isBridgesOwn: boolean
  /** The topic at the peer for one message. */
  readonly publish: string | undefined
  readonly onStep: (step: Step) => void
}

export const tryPeer = Effect.fnUntraced(function* (trial: PeerTrial) {
  const address = dialAddress(trial.address)
  if (typeof address === "string") return yield* new StepFailed({ step: "name", code: "", reason: address })
  yield* findName(trial, address)
  const ways = waysTo(trial.settings)
  const habits = new PeerHabits()
  for (let index = 0, isFirst = true; index < ways.length; isFirst = false) {
    const wanted = loginOfTrial(trial, loginOf(trial.settings, ways[index], { ...trial, ...trial.access }))
    const isLast = index === ways.length - 1
    const next = yield* Effect.scoped(
      converse({ ...trial, login: habits.fitted(wanted), habits, isFirst, isLast }, address)
    )
    if (next === "done") return
    // The bridge also tries the next version if the peer does not know this one, or if it closes the connection.
    if (next === "another version") index++
  }
})

/**
 * The test's own session leaves no state at the peer. If the test uses the bridge's session, that session keeps its
 * settings.
 */
const loginOfTrial = ({ isBridgesOwn }: PeerTrial, login: PeerLogin): PeerLogin =>
  isBridgesOwn ? login : { ...login, cleanStart: true, sessionExpirySeconds: 0 }

const findName = ({ onStep, settings }: PeerTrial, { host }: DialAddress) =>
  Effect.callback<void, StepFailed>((resume) => {
    if (isIP(host) !== 0) {
      onStep({ step: "name", host, found: [host] })
      return resume(Effect.void)
    }
    lookup(host, { all: true }, (error, found) => {
      if (error !== null) return resume(Effect.fail(new StepFailed(dialFailure(error, false))))
      onStep({ step: "name", host, found: found.map(({ address }) => address) })
      resume(Effect.void)
    })
  }).pipe(
    Effect.timeoutOrElse({
      duration: settings.connectTimeoutMillis,
      orElse: () =>
        Effect.fail(new StepFailed({ step: "name", code: "EAI_AGAIN", reason: "the name server does not answer" }))
    })
  )

interface Attempt extends PeerTrial {
  readonly login: PeerLogin
  readonly habits: PeerHabits
  /** The steps before CONNACK are reported only once. */
  readonly isFirst: boolean
  readonly isLast: boolean
}

/** Says what to try next: the peer may accept another version of MQTT, or a CONNECT that asks for less. */
const converse = Effect.fnUntraced(function* (attempt: Attempt, address: DialAddress) {
  const { isFirst, isLast, login, onStep, settings } = attempt
  const dialogue = yield* connect(attempt, address)
  if (isFirst && address.path !== undefined) onStep({ step: "websocket", path: shownPath(address.path) })
  const answered = yield* Effect.result(
    dialogue.ask(
      connectPacket(login),
      (reader) => reader.header >> 4 === PacketType.Connack ? decodeConnack(reader, login.version) : undefined
    )
  )
  if (answered._tag === "Failure") {
    const { reason, reasonCode } = answered.failure
    if (!isLast && reasonCode === undefined) return "another version"
    return yield* silentAt("connack", { reason, reasonCode })
  }
  const connack = answered.success
  const { reasonCode, reasonString } = connack
  if (reasonCode !== ReasonCode.Success) {
    if (!isLast && reasonCode === ReasonCode.UnsupportedProtocolVersion) return "another version"
    attempt.habits.refused(reasonCode)
    if (!connectPacket(attempt.habits.fitted(login)).equals(connectPacket(login))) return "less"
    const more = reasonString === "" ? "" : ` (${reasonString})`
    const reason = `the peer refuses the client ${login.clientId}: ${reasonName(reasonCode)}${more}`
    return yield* new StepFailed({ step: "connack", code: reasonName(reasonCode), reason })
  }
  onStep({
    step: "connack",
    clientId: connack.assignedClientId ?? login.clientId,
    version: login.version === 5 ? "5" : "3.1.1",
    connack
  })
  const filters = new TopicMappings(settings.topics, peerLimits(settings.peer)).remoteFilters
  let identifier = 1
  for (const [topicFilter, qos] of filters) {
    const unsupported = unsupportedReason(connack, topicFilter)
    if (unsupported !== undefined) {
      const code = reasonName(unsupported)
      return yield* new StepFailed({ step: "suback", code, reason: `the peer refuses ${topicFilter}: ${code}` })
    }
    yield* subscribe(attempt, dialogue, identifier++, topicFilter, qos)
  }
  if (attempt.publish !== undefined) yield* publish(attempt, dialogue, identifier, attempt.publish, connack)
  return "done"
})

const connect = (
  { access, address, isFirst, login, onStep, settings }: Attempt,
  { host, isSecure, port }: DialAddress
) => {
  let certificate: SeenCertificate | undefined
  let secured: Step | undefined
  const watch: DialWatch = {
    onTcp: (remote) => {
      if (isFirst) onStep({ step: "tcp", host: remote === "" ? host : remote, port })
    },
    onCertificate: (seen, version, alpn) => {
      certificate = seen
      secured = { step: "tls", version, alpn, certificate: seen }
    }
  }
  const destination = { address, timeoutMillis: settings.connectTimeoutMillis, tls: access.tls }
  return PeerDialogue.open(destination, watch, login).pipe(
    Effect.tap(() => Effect.sync(() => isFirst && isSecure && secured !== undefined && onStep(secured))),
    Effect.mapError(({ code, reason, step }) => new StepFailed({ step, code, reason, certificate }))
  )
}

const silentAt = (step: StepName, { reason, reasonCode }: Pick<PeerSilent, "reason" | "reasonCode">) =>
  new StepFailed({ step, code: reasonCode === undefined ? "" : reasonName(reasonCode), reason })

const subscribe = Effect.fnUntraced(function* (
  { login: { version }, onStep }: Attempt,
  dialogue: PeerDialogue,
  identifier: number,
  topicFilter: string,
  qos: QoS
) {
  // The test does not ask for retained messages, because it would drop them.
  const options = bridgeOptions(topicFilter) | SubscriptionOption.NoRetained
  const packet = encodeSubscribe(version, identifier, { topicFilters: [topicFilter], qos, options, properties: [] })
  const granted = yield* dialogue.ask(packet, (reader) => subackOf(reader, version === 5, identifier)).pipe(
    Effect.mapError(({ reason, reasonCode }) => silentAt("suback", { reason: `${topicFilter}: ${reason}`, reasonCode }))
  )
  if (granted < 0x80) return onStep({ step: "suback", topicFilter, qos, granted })
  const code = version === 5 ? reasonName(granted) : ""
  const why = code === "" ? "the peer gives no reason" : code
  return yield* new StepFailed({ step: "suback", code, reason: `the peer refuses ${topicFilter}: ${why}` })
})

const subackOf = (reader: FrameReader, hasProperties: boolean, identifier: number): number | undefined => {
  if (reader.header >> 4 !== PacketType.Suback) return undefined
  const bytes = new ByteReader(reader.buffer, reader.bodyStart, reader.end)
  if (bytes.uint16() !== identifier) return undefined
  if (hasProperties) {
    const length = bytes.variableByteInteger()
    bytes.position += length
  }
  return bytes.byte()
}

const publish = Effect.fnUntraced(function* (
  { login: { version }, onStep, settings }: Attempt,
  dialogue: PeerDialogue,
  packetIdentifier: number,
  topic: string,
  { maximumQoS }: ReceivedConnack
) {
  const qos = maximumQoS === 0 ? 0 : 1
  const now = Date.now()
  const payload = Buffer.from(`Test of the bridge ${settings.name}`)
  const message = Message.make({ topic, payload, qos, retain: false, publisher: "", properties: null, now })
  const out = new Output(256)
  writePublish(out, message, {
    version,
    qos,
    dup: false,
    retain: false,
    packetIdentifier: qos === 0 ? 0 : packetIdentifier,
    subscriptionIdentifiers: undefined,
    remainingExpiry: 0,
    topicAlias: 0,
    omitTopic: false
  }, now)
  // QoS 0 has no answer. If the peer still answers a PINGREQ, the message has not made the peer close the connection.
  const packet = Buffer.concat([out.buffer.subarray(0, out.position), ...(qos === 0 ? [pingreq] : [])])
  const begun = performance.now()
  const code = yield* dialogue.ask(packet, (reader) => {
    const type = reader.header >> 4
    if (qos === 0) return type === PacketType.Pingresp ? 0 : undefined
    if (type !== PacketType.Puback) return undefined
    const acknowledgement = decodeAcknowledgement(reader, version)
    return (acknowledgement & 0xffff) === packetIdentifier ? acknowledgement >>> 16 : undefined
  }).pipe(
    Effect.mapError(({ reason, reasonCode }) => silentAt("publish", { reason: `${topic}: ${reason}`, reasonCode }))
  )
  if (code < 0x80) return onStep({ step: "publish", topic, qos, millis: performance.now() - begun })
  const name = reasonName(code)
  return yield* new StepFailed({ step: "publish", code: name, reason: `the peer refuses ${topic}: ${name}` })
})
