// Checks connected clients again after a reload, a change of access rules, and the revocation of a certificate. Each
// session checks its own subscriptions in its own turn. Clients that are still allowed notice nothing. The clients are
// checked in batches, with a pause after each, so a large broker keeps serving.
import { Effect, Queue } from "effect"
import { type AuthenticationInForce, chainFor } from "../../access/authentication/Authentication.ts"
import { offersScram } from "../../access/scram/Scram.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Connection } from "../../connection/Connection.ts"
import type { ConnectionServices } from "../../connection/ConnectionServices.ts"
import type { Listener } from "../../listener/Listener.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { ChildSpec } from "../../otp/Supervisor.ts"
import { admitsBy } from "../../platform/network.ts"
import { applyChangedRules } from "../../session/access/applyRules.ts"
import type { LiveSettings } from "../LiveSettings.ts"

type CheckedBroker = Pick<ManagedNode, "builtIn" | "listeners" | "services" | "sessions">

const atATime = 256

/**
 * Returns why the client would be refused now, as far as that can be said without its password. Undefined means that it
 * may stay.
 */
const reasonToDisconnect = (
  { builtIn, services }: Pick<CheckedBroker, "builtIn"> & { services: Pick<ConnectionServices, "authentication"> },
  settings: Settings,
  listener: Pick<Listener, "admits">,
  { socket, subject }: Connection
): string | undefined => {
  const { address = "", by, certificateName, clientId, listener: name = "", superuser, userName } = subject
  if (!listener.admits(address)) return "its listener does not allow its address any more"
  if (builtIn.clientCertificates.isRevoked(socket.peerCertificate)) return "its certificate was revoked"
  // SCRAM is not an authenticator of the chain. It uses the same users as the authenticator "users".
  if (by?.startsWith("SCRAM-") === true) {
    if (!offersScram(settings, name)) return "its listener does not offer SCRAM any more"
    const { key } = settings.auth_users
    const user = builtIn.users.find((key === "client_id" ? clientId : userName) ?? "")
    if (user === undefined) return "there is no such user any more"
    return superuser && !user.superuser ? "it is no longer a superuser" : undefined
  }
  const certificateSubject = socket.peerCertificate?.distinguishedName
  const who = { clientId, userName, address, certificateName, certificateSubject, listener: name, superuser }
  if (by === undefined || chainFor(services.authentication, name).stillAllows(by, who)) return undefined
  return `${by} does not allow it any more`
}

export const recheckClients = Effect.fn("recheckClients")(function* (
  broker: CheckedBroker,
  settings: Settings
): Effect.fn.Return<void> {
  const { authentication, authorization } = settings
  const { services, sessions } = broker
  const check = (listener: Listener, connection: Connection): void => {
    // The client is not authenticated yet. The chain in force will authenticate it, or will check its result again
    // (ConnectAttempt.ts).
    if (!connection.connected && connection.subject.by === undefined) return
    const { clientId } = connection
    const reason = authentication.whenRevoked === "keep"
      ? undefined
      : reasonToDisconnect(broker, settings, listener, connection)
    if (reason !== undefined) {
      services.counters.connections_revoked_total++
      services.log.warning("client disconnected: not allowed any more", {
        client_id: clientId,
        user_name: connection.subject.userName,
        reason
      })
      const summary = "not allowed any more"
      const detail = `${summary}: ${reason}`
      return connection.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: summary, detail })
    }
    // The session may be attached already while the CONNACK still waits for the store.
    const session = sessions.ofClient(clientId)
    session?.command({ _tag: "Step", run: () => applyChangedRules(session, authorization.whenRevoked) })
  }
  for (const listener of broker.listeners.open) {
    const connections = [...listener.connections]
    for (let at = 0; at < connections.length; at += atATime) {
      for (const connection of connections.slice(at, at + atATime)) check(listener, connection)
      yield* Effect.sleep(0)
    }
  }
})

/** Counts the clients that other settings and their chains would disconnect, on the listeners that stay open. */
export const countRevoked = Effect.fnUntraced(function* (
  { builtIn, listeners }: CheckedBroker,
  settings: Settings,
  authentication: AuthenticationInForce
): Effect.fn.Return<number> {
  if (settings.authentication.whenRevoked === "keep") return 0
  const inForce = { builtIn, services: { authentication } }
  let count = 0
  for (const listener of listeners.open) {
    const next = settings.listeners.find(({ enabled, name }) => enabled && name === listener.settings.name)
    if (next === undefined) continue
    const admits = admitsBy(next)
    const isRevoked = (one: Connection) => one.connected && reasonToDisconnect(inForce, settings, { admits }, one)
    const connections = [...listener.connections]
    for (let at = 0; at < connections.length; at += atATime) {
      count += connections.slice(at, at + atATime).filter(isRevoked).length
      yield* Effect.sleep(0)
    }
  }
  return count
})

/**
 * A child of the supervision tree. If several changes come at once, the clients are checked once, after the last
 * change.
 */
export const clientRecheck = (broker: CheckedBroker, live: LiveSettings): ChildSpec => {
  const recheck = () => recheckClients(broker, live.current)
  live.afterChange(recheck)
  const changes = Effect.runSync(Queue.sliding<true>(1))
  const changed = () => void Queue.offerUnsafe(changes, true)
  broker.builtIn.rules.onChange.listen(changed)
  broker.builtIn.clientCertificates.onRevoked.listen(changed)
  return {
    id: "rejudging",
    kind: "worker",
    restart: "permanent",
    start: Effect.forever(Effect.andThen(Queue.take(changes), recheck))
  }
}
