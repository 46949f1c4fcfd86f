// One node's part in the removal of a device: it reports what it has, drops the will, or ends all of it.
import { Effect, Fiber } from "effect"
import type { Work } from "../../../base/otp/inSlices.ts"
import type { Connection } from "../../../broker/connection/Connection.ts"
import type { DelayedMessage } from "../../../broker/publish/delayed/DelayedMessage.ts"
import { clientKeyOf, shownId, tenantOfSession } from "../../../config/sessionIds.ts"
import { disconnectClients } from "../../../manage/clients/handlers.ts"
import type { Scope } from "../../../manage/Scope.ts"
import { type Parts, runInSlices } from "../../../manage/server/NodeParts.ts"
import { atMost } from "../../../manage/server/pageResponse.ts"
import { dropWill, endSession } from "../../../manage/sessions/endSession.ts"
import { askSession } from "../../../manage/sessions/handlers.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import type { Device } from "../Device.ts"
import { keyIn } from "../DeviceLogins.ts"
import { devicesOn } from "../DevicesService.ts"
import { trafficOn } from "../traffic/TrafficService.ts"
import type { DeviceTraces, Login, RemovalStep } from "./api.ts"

type Needs = Parts<"delayed" | "extensions" | "listeners" | "log" | "scheduler" | "sessions">

/** A node names this many other devices for each name. */
const maxOthers = 5

export const takeStep = Effect.fnUntraced(
  function* (node: Needs, scope: Scope, shown: string, wanted: RemovalStep) {
    const key = scope.idOf(shown)
    const clientId = ownClient(node, key)
    const { names, step } = wanted
    const traces = yield* runInSlices(node, () => findTraces(node, scope, key, step === "look" ? names : []))
    if (step === "look") return traces
    // This comes first, or the end of the connection would make a new entry.
    if (step === "end") devicesOn(node).forget(key)
    if (step === "end") devicesOn(node).watcher.value?.sensors?.remove(key)
    const session = node.sessions.ofClient(clientId)
    if (session !== undefined) {
      yield* askSession<void>((respond) =>
        session.command({
          _tag: "Step",
          run: () => respond(step === "end" ? endSession(session) : dropWill(session)),
          onEnded: respond
        })
      )
    }
    if (step === "drop_will") return traces
    // A connection may still wait for its session.
    disconnectClients(
      node,
      (one) =>
        clientKeyOf(one.sessionId) === clientId
          ? one !== session?.client
          : one.subject.tenant === scope.tenant && names.some((name) => name === one.subject.userName)
    )
    yield* runInSlices(node, function* () {
      for (const one of delayedOf(node, clientId)) yield one !== undefined && node.delayed.cancel(one) ? 8 : 1
    })
    // A failing or busy store must not keep a stolen device connected to the other nodes.
    const erasing = yield* trafficOn(node).eraseDevices([key]).pipe(
      Effect.catch(({ message: reason }) =>
        Effect.sync(() => node.log.warning("store: the traffic of a removed device stays", { reason }, upkeepFailed))
      ),
      Effect.forkDetach
    )
    yield* Effect.timeoutOption(Fiber.join(erasing), "500 millis")
    return traces
  }
)

/** The key of the client as which the device has last connected. */
export const clientOf = ({ clientId, connectsAs }: Device): string =>
  connectsAs === "" ? clientId : keyIn(connectsAs, tenantOfSession(clientId))

/** The client that goes with the device. A client that shares its login, or has since taken its id, stays. */
const ownClient = (node: Needs, key: string): string => {
  const devices = devicesOn(node)
  const device = devices.find(key)
  if (device === undefined) return key
  const clientId = clientOf(device)
  const session = node.sessions.ofClient(clientId)
  const isOwn = session === undefined || (session.userName ?? null) === userOf(device)
  return isOwn && devices.find(clientId) === undefined ? clientId : key
}

/** Yields undefined for each message of another client. */
function* delayedOf(
  { delayed }: Parts<"delayed">,
  clientId: string
): Iterable<DelayedMessage | undefined> {
  for (const one of atMost(delayed.size, delayed.values())) {
    yield clientKeyOf(one.publisher) === clientId ? one : undefined
  }
}

function* connectionsOf({ listeners }: Parts<"listeners">): Iterable<Connection> {
  for (const { connections } of listeners.open) yield* atMost(connections.size, connections)
}

const loginOf = ({ socket: { peerCertificate }, subject }: Connection): Login => ({
  user_name: subject.userName ?? null,
  by: subject.by,
  certificate: peerCertificate && { id: peerCertificate.id, name: peerCertificate.commonName ?? "" }
})

/** Undefined if the device has never connected. */
export const userOf = ({ connectedAt, origin }: Device): string | null | undefined =>
  connectedAt === 0 ? undefined : origin.slice(0, origin.indexOf("\0")) || null

function* findTraces(
  node: Needs,
  scope: Scope,
  key: string,
  names: ReadonlyArray<string>
): Work<DeviceTraces> {
  const clientId = ownClient(node, key)
  const others = new Map(names.map((name) => [name, new Set<string>()]))
  const noteUse = (id: string, name: string | null | undefined): void => {
    const ids = typeof name === "string" && id !== clientId && id !== key && tenantOfSession(id) === scope.tenant
      ? others.get(name)
      : undefined
    if (ids !== undefined && ids.size < maxOthers) ids.add(shownId(id))
  }
  const logins: Array<Login> = []
  let peer: string | null = null
  for (const connection of connectionsOf(node)) {
    yield 1
    if (!connection.connected) continue
    const id = clientKeyOf(connection.sessionId)
    noteUse(id, connection.subject.userName)
    const { certificateName } = connection.subject
    noteUse(id, certificateName && scope.qualified(certificateName))
    if (id !== clientId) continue
    logins.push(loginOf(connection))
    peer = connection.remoteAddress
  }
  if (names.length > 0) {
    for (const session of atMost(node.sessions.clientCount, node.sessions.ofClients())) {
      noteUse(clientKeyOf(session.clientId), session.userName)
      yield 1
    }
    for (const device of devicesOn(node).all()) {
      if (device !== undefined && clientOf(device) !== clientId) noteUse(device.clientId, userOf(device))
      yield 1
    }
  }
  let delayed = 0
  for (const one of delayedOf(node, clientId)) {
    if (one !== undefined) delayed++
    yield 1
  }
  const found = node.sessions.ofClient(clientId)
  const session = found?.isFinished === false ? found : undefined
  const entry = devicesOn(node).find(key)
  for (const user_name of [session?.userName, entry && userOf(entry)]) {
    if (user_name !== undefined) logins.push({ user_name })
  }
  const will = session?.lastWill?.content
  return {
    logins,
    others: [...others].flatMap(([name, ids]) => Array.from(ids, (client_id) => ({ name, client_id }))),
    peer,
    session: session ? { subscriptions: session.subscriptions?.size ?? 0, messages: session.pending } : null,
    will_topic: will === undefined ? null : scope.shownTopic(will.topic),
    delayed,
    has_entry: (entry ?? devicesOn(node).findSensor(key)) !== undefined,
    ...clientId !== key && { connects_as: shownId(clientId) }
  }
}
