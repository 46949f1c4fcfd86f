// Connects to one address of a bridge step by step, as the bridge would, and reports each step that works. The running
// bridge at the same remote broker is not disturbed, unless the caller uses its client id.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Data, Effect } from "effect"
import { randomBytes } from "node:crypto"
import { lookup } from "node:dns"
import { isIP } from "node:net"
import { dial, type DialWatch } from "../../../base/platform/outbound/dial.ts"
import { type DialAddress, dialAddress } from "../../../base/platform/outbound/dialAddress.ts"
import { dialFailure } from "../../../base/platform/outbound/dialFailure.ts"
import type { SeenCertificate } from "../../../base/platform/outbound/dialTls.ts"
import { portExpects } from "../../../base/platform/outbound/otherProtocol.ts"
import type { TcpHandlers } from "../../../base/platform/Tcp.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { remoteClientId } from "../../../config/sessionIds.ts"
import { shownPath } from "../../../config/shownAddress.ts"
import { BrokerClient, type ClientWatch } from "../../../manage/mqttClient/BrokerClient.ts"
import { BrokerFailed } from "../../../manage/mqttClient/BrokerFailed.ts"
import { decodeConnack, type ReceivedConnack } from "../../../mqtt/decodeConnack.ts"
import { SubscriptionOption } from "../../../mqtt/encodeClient.ts"
import type { FrameReader } from "../../../mqtt/FrameReader.ts"
import { Message } from "../../../mqtt/Message.ts"
import { PacketType, type QoS } from "../../../mqtt/Packet.ts"
import { ProtocolError } from "../../../mqtt/ProtocolError.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import { type RemoteAccess, remoteAccess } from "../remoteAccess.ts"
import {
  connectPacket,
  loginOf,
  type LoginParts,
  protocolsFor,
  RemoteCapabilities,
  type RemoteLogin
} from "../remoteLogin.ts"
import { bridgeOptions, unsupportedReason } from "../RemoteSubscriptions.ts"
import type { BridgeSettings } from "../settings/bridges.ts"
import { remoteLimits } from "../settings/remoteLimits.ts"
import { TopicMappings } from "../topics/TopicMappings.ts"

/** The steps by which `emqttd bridge test` connects to a remote broker, and what each of them found. */
export type Step =
  | { readonly step: "name"; readonly host: string; readonly found: ReadonlyArray<string> }
  | { readonly step: "tcp"; readonly host: string; readonly port: number }
  | {
    readonly step: "tls"
    readonly version: string
    readonly alpn: string | undefined
    readonly certificate: SeenCertificate
  }
  | { readonly step: "websocket"; readonly path: string }
  | {
    readonly step: "connack"
    readonly clientId: string
    readonly version: "5" | "3.1.1"
    readonly connack: ReceivedConnack
  }
  | { readonly step: "suback"; readonly topicFilter: string; readonly qos: QoS; readonly granted: number }
  | { readonly step: "publish"; readonly topic: string; readonly qos: QoS; readonly millis: number }

/** Before the first step, the password and the certificates of the settings are read. */
export type StepName = "settings" | Step["step"]

export class StepFailed extends Data.TaggedError("StepFailed")<{
  readonly step: StepName
  /** The code of the system or of TLS, the name of MQTT's reason code, or an `OtherProtocol`. "" = none. */
  readonly code: string
  readonly reason: string
  readonly certificate?: SeenCertificate | undefined
}> {}

export interface DryRun extends Pick<LoginParts, "brokerName" | "connection"> {
  readonly settings: BridgeSettings
  readonly access: RemoteAccess
  readonly address: string
  readonly clientId: string
  /** True if the test uses the client id of the bridge. Then the session at the remote broker must stay unchanged. */
  readonly isBridgesOwn: boolean
  /** The topic at the remote broker for one message. */
  readonly publish: string | undefined
  readonly onStep: (step: Step) => void
}

export type AddressDryRun = Omit<DryRun, "access">

/**
 * Tries one address of a bridge, from its files to the first message. `emqttd bridge test` and the API use it. Returns
 * the step that has failed, or undefined if all have worked.
 */
export const tryAddress = (dryRun: AddressDryRun): Effect.Effect<StepFailed | undefined> =>
  remoteAccess(dryRun.settings).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => new StepFailed({ step: "settings", code: "", reason: message })),
    Effect.flatMap((access) => tryRemote({ ...dryRun, access })),
    Effect.match({ onFailure: (failure) => failure, onSuccess: () => undefined })
  )

/** A client id that does not disconnect the running bridge. `identity` is our name at remote brokers, if any. */
export const dryRunClientId = ({ clientId, name }: BridgeSettings, identity: string | undefined): string =>
  `${clientId || remoteClientId(identity ?? randomBytes(4).toString("hex"), name)}-test`

export const tryRemote = Effect.fnUntraced(function* (dryRun: DryRun) {
  const address = dialAddress(dryRun.address)
  if (address instanceof InputError) return yield* new StepFailed({ step: "name", code: "", reason: address.reason })
  yield* findName(dryRun, address)
  const protocols = protocolsFor(dryRun.settings)
  const capabilities = new RemoteCapabilities()
  for (let index = 0, isFirst = true; index < protocols.length; isFirst = false) {
    const wanted = dryRunLogin(dryRun, loginOf(dryRun.settings, protocols[index], { ...dryRun, ...dryRun.access }))
    const isLast = index === protocols.length - 1
    const next = yield* Effect.scoped(
      converse({ ...dryRun, login: capabilities.fitted(wanted), capabilities, isFirst, isLast }, address)
    )
    if (next === "done") return
    // The bridge also tries the next version if the remote broker does not know this one, or if it closes the
    // connection.
    if (next === "another version") index++
  }
})

/**
 * The test's own session leaves no state at the remote broker. If the test uses the bridge's session, that session
 * keeps its settings.
 */
const dryRunLogin = ({ isBridgesOwn }: DryRun, login: RemoteLogin): RemoteLogin =>
  isBridgesOwn ? login : { ...login, cleanStart: true, sessionExpirySeconds: 0 }

const findName = ({ onStep, settings }: DryRun, { host }: DialAddress) =>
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
        Effect.fail(new StepFailed({ step: "name", code: "EAI_AGAIN", reason: "the name server does not respond" }))
    })
  )

interface Attempt extends DryRun {
  readonly login: RemoteLogin
  readonly capabilities: RemoteCapabilities
  /** The steps before CONNACK are reported only once. */
  readonly isFirst: boolean
  readonly isLast: boolean
}

/** Says what to try next: the remote broker may accept another version of MQTT, or a CONNECT that asks for less. */
const converse = Effect.fnUntraced(function* (attempt: Attempt, address: DialAddress) {
  const { isFirst, isLast, login, onStep, settings } = attempt
  let connack: ReceivedConnack | undefined
  const admits = (reader: FrameReader): boolean => {
    const type = reader.header >> 4
    if (type === PacketType.Connack) connack ??= decodeConnack(reader, login.version)
    // The test acknowledges no message, so the remote broker sends it to the bridge again.
    return type !== PacketType.Publish && type !== PacketType.Pubrel
  }
  const client = yield* connect(attempt, address, { admits, maximumPacketSize: login.maximumPacketSize })
  if (isFirst && address.path !== undefined) onStep({ step: "websocket", path: shownPath(address.path) })
  const outcome = yield* Effect.result(ask(attempt, "connack", "", () => client.logIn(connectPacket(login))))
  if (connack === undefined) {
    if (outcome._tag === "Success" || (!isLast && outcome.failure.code === "")) return "another version"
    return yield* outcome.failure
  }
  const { reasonCode, reasonString } = connack
  if (reasonCode !== ReasonCode.Success) {
    if (!isLast && reasonCode === ReasonCode.UnsupportedProtocolVersion) return "another version"
    attempt.capabilities.refused(reasonCode)
    if (!connectPacket(attempt.capabilities.fitted(login)).equals(connectPacket(login))) return "less"
    const more = reasonString === "" ? "" : ` (${reasonString})`
    const reason = `the remote broker refuses the client ${login.clientId}: ${reasonName(reasonCode)}${more}`
    return yield* new StepFailed({ step: "connack", code: reasonName(reasonCode), reason })
  }
  onStep({
    step: "connack",
    clientId: connack.assignedClientId ?? login.clientId,
    version: login.version === 5 ? "5" : "3.1.1",
    connack
  })
  const filters = new TopicMappings(settings.topics, remoteLimits(settings.peer)).remoteFilters
  for (const [topicFilter, qos] of filters) {
    const unsupported = unsupportedReason(connack, topicFilter)
    if (unsupported !== undefined) return yield* refusal("suback", topicFilter, reasonName(unsupported))
    yield* subscribe(attempt, client, topicFilter, qos)
  }
  if (attempt.publish !== undefined) yield* publish(attempt, client, attempt.publish, connack)
  return "done"
})

/** The connection is open until the scope ends. */
const connect = (
  { access, address, isFirst, login, onStep, settings }: Attempt,
  { host, isSecure, port }: DialAddress,
  clientWatch: ClientWatch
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
  const { connectTimeoutMillis: timeoutMillis, dialLimits } = settings
  const destination = { address, dialLimits, timeoutMillis, tls: access.tls }
  const opening = Effect.callback<BrokerClient, StepFailed>((resume) => {
    const handlers: TcpHandlers<BrokerClient> = {
      open: (socket) => {
        if (isFirst && isSecure && secured !== undefined) onStep(secured)
        const client = BrokerClient.over(socket, login, clientWatch)
        resume(Effect.succeed(client))
        return client
      },
      data: (client, chunk) => client.onData(chunk),
      drain: () => {},
      close: (client, error) => client.onClosed(error ?? "the remote broker closed the connection")
    }
    return Effect.sync(
      dial(destination, handlers, (failure) => resume(Effect.fail(new StepFailed({ ...failure, certificate }))), watch)
    )
  })
  return Effect.acquireRelease(opening, (client) => Effect.promise(() => client.close()), { interruptible: true })
}

/** Waits for a response of the remote broker. The reason of a failure begins with `prefix`. */
const ask = <A>({ settings }: Attempt, step: StepName, prefix: string, request: () => Promise<A>) => {
  const failed = (reason: string, reasonCode?: number) =>
    new StepFailed({ step, code: reasonCode === undefined ? "" : reasonName(reasonCode), reason: prefix + reason })
  const explain = (error: unknown): StepFailed => {
    const failure = error instanceof BrokerFailed ? error.failure : undefined
    if (failure?._tag === "WrongPort") {
      return new StepFailed({ step, code: failure.expects, reason: portExpects[failure.expects] })
    }
    if (failure?._tag === "Ended") {
      return failed(`the remote broker ended the connection: ${reasonName(failure.reasonCode)}`, failure.reasonCode)
    }
    if (failure?._tag !== "Lost" || failure.reason === undefined) return failed(String(error))
    const { cause, reason } = failure
    if (cause instanceof ProtocolError && cause.reasonCode === ReasonCode.PacketTooLarge) {
      return failed(`the remote broker sent ${reason}`, cause.reasonCode)
    }
    return failed(cause === undefined ? reason : `the remote broker sent a packet that is not valid: ${reason}`)
  }
  return Effect.timeoutOrElse(Effect.tryPromise({ try: request, catch: explain }), {
    duration: settings.connectTimeoutMillis,
    orElse: () => Effect.fail(failed("the remote broker does not respond"))
  })
}

const refusal = (step: StepName, topic: string, code: string): StepFailed => {
  const why = code || "the remote broker gives no reason"
  return new StepFailed({ step, code, reason: `the remote broker refuses ${topic}: ${why}` })
}

const subscribe = Effect.fnUntraced(function* (attempt: Attempt, client: BrokerClient, topicFilter: string, qos: QoS) {
  // The test does not ask for retained messages, because it would drop them.
  const options = bridgeOptions(topicFilter) | SubscriptionOption.NoRetained
  const request = () => client.subscribe({ topicFilters: [topicFilter], qos, options, properties: [] })
  const [granted = ReasonCode.MalformedPacket] = yield* ask(attempt, "suback", `${topicFilter}: `, request)
  if (granted < 0x80) return attempt.onStep({ step: "suback", topicFilter, qos, granted })
  return yield* refusal("suback", topicFilter, attempt.login.version === 5 ? reasonName(granted) : "")
})

const publish = Effect.fnUntraced(function* (
  attempt: Attempt,
  client: BrokerClient,
  topic: string,
  { maximumQoS }: ReceivedConnack
) {
  const qos = maximumQoS === 0 ? 0 : 1
  const now = Date.now()
  const payload = Buffer.from(`Test of the bridge ${attempt.settings.name}`)
  const message = Message.make({ topic, payload, qos, retain: false, publisher: "", properties: null, now })
  const begun = performance.now()
  const code = yield* ask(attempt, "publish", `${topic}: `, async () => {
    const ack = await client.publish(message, now)
    // QoS 0 has no response. If the remote broker still responds to a PINGREQ, the message has not made it close the
    // connection.
    if (qos === 0) await client.ping()
    return ack
  })
  if (code < 0x80) return attempt.onStep({ step: "publish", topic, qos, millis: performance.now() - begun })
  return yield* refusal("publish", topic, reasonName(code))
})
