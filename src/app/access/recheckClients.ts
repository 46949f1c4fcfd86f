// Checks connected clients again after a reload, a change of access rules, when a user is deleted, disabled or bound, when
// the keys for tokens change, and when a certificate expires or loses its trust, and when a tenant is suspended or removed.
// Each session checks its own subscriptions in its own turn. Clients that are
// still allowed notice nothing. The clients are checked in batches, with a pause after each, so a large broker keeps
// serving. The wills and delayed messages of stolen credentials go at the same time.
import { Effect, Queue } from "effect"
import { clientsDistrusted, clientsRevoked, revokedOnPurpose } from "../../access/alerts.ts"
import { type AuthenticationInForce, chainFor } from "../../access/authentication/Authentication.ts"
import { distrustOf } from "../../access/certificates/distrustOf.ts"
import { loginIn } from "../../access/leaks/Leaks.ts"
import { offersScram } from "../../access/scram/Scram.ts"
import { isMisplaced, misplaced } from "../../access/tenants/isMisplaced.ts"
import { suspended } from "../../access/tenants/TenantGate.ts"
import type { ChildSpec } from "../../base/otp/Supervisor.ts"
import { revoked } from "../../base/platform/ClientTrust.ts"
import { admitsBy } from "../../base/platform/network.ts"
import { clientTrustOf } from "../../base/platform/TlsContext.ts"
import type { Connection } from "../../broker/connection/Connection.ts"
import type { ConnectionServices } from "../../broker/connection/ConnectionServices.ts"
import { readCertificates } from "../../broker/listener/certificateFiles.ts"
import type { Listener } from "../../broker/listener/Listener.ts"
import { applyChangedRules } from "../../broker/session/access/applyRules.ts"
import { deletedUserOf } from "../../broker/session/access/sessionHolder.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import type { ListenerSettings, Settings } from "../../config/Settings.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"
import { stopStolen } from "../../manage/leaks/stopStolen.ts"
import type { NodeParts } from "../../manage/server/NodeParts.ts"
import type { Alerting } from "../../metrics/AlertKind.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"

type CheckedBroker = Pick<
  NodeParts,
  "builtIn" | "delayed" | "leaks" | "listeners" | "removals" | "scheduler" | "services" | "sessions"
>

const atATime = 256
const userDeleted = "its user was deleted"
/**
 * A deletion has no marker until the version of the cluster has risen. If a leak is declared next, the declaration
 * has to arrive first, or the disconnect would publish the wills of the thief.
 */
const unmarkedMillis = 1_000

/**
 * Returns why the client would be refused now, apart from its certificate and as far as that can be said without its
 * password. Undefined means that it may stay.
 */
const reasonToDisconnect = (
  { builtIn, services }: Pick<CheckedBroker, "builtIn"> & { services: Pick<ConnectionServices, "authentication"> },
  settings: Settings,
  listener: Pick<Listener, "admits">,
  { socket, subject }: Connection
): string | undefined => {
  const { address = "", by, certificateName, clientId, listener: name = "", signer, superuser, tenant, userName } =
    subject
  if (!listener.admits(address)) return "its listener does not allow its address any more"
  const refusal = builtIn.users.refusalOf(subject, settings.auth_users.key)
  if (refusal !== undefined) return refusal.reason
  // SCRAM is not an authenticator of the chain. It uses the same users as the authenticator "users".
  if (by?.startsWith("SCRAM-") === true) {
    if (!offersScram(settings, name)) return "its listener does not offer SCRAM any more"
    const { key } = settings.auth_users
    const user = builtIn.users.find((key === "client_id" ? clientId : userName) ?? "")
    if (user === undefined) return "there is no such user any more"
    return superuser && !user.superuser ? "it is no longer a superuser" : undefined
  }
  const { alternativeName, distinguishedName: certificateSubject } = socket.peerCertificate ?? {}
  const who = {
    clientId,
    userName,
    address,
    certificateName,
    certificateSubject,
    alternativeName,
    listener: name,
    signer,
    superuser,
    tenant
  }
  if (by === undefined || chainFor(services.authentication, name).stillAllows(by, who)) return undefined
  return `${by} does not allow it any more`
}

/** A later user may have the name by now, or another authenticator may know it. */
const deletionOf = ({ sessions }: CheckedBroker, connection: Connection): string | undefined => {
  const session = sessions.get(connection.sessionId)
  return session?.client === connection && deletedUserOf(session) !== undefined ? userDeleted : undefined
}

/** Such a client is in the wrong namespace or must not be served, so `authentication.when_revoked` does not keep it. */
const tenantObjection = (
  authentication: AuthenticationInForce,
  settings: Settings,
  { mountpoint, socket, subject }: Connection
): MqttRefusal | undefined =>
  authentication.tenantGate?.refusalAt(subject, mountpoint) ??
    (isMisplaced(authentication, subject, socket.peerCertificate, settings)
      ? { reasonCode: ReasonCode.NotAuthorized, reason: misplaced }
      : undefined)

/** A withdrawn signing key and a revoked intermediate CA are known only while their client is connected. */
const lostCredentialOf = (
  { authentication }: ConnectionServices,
  { trust }: Listener,
  { socket, subject }: Connection
): string | undefined => {
  if (trust?.distrustOf(socket.peerCertificate, true)?.code === revoked.code) return "revoked chain"
  const { address = "", by, listener = "", signer } = subject
  if (signer === undefined || by === undefined) return undefined
  const isTrusted = chainFor(authentication, listener).stillAllows(by, { ...subject, address, listener })
  return isTrusted ? undefined : `issuer ${loginIn(subject).issuer}`
}

export const disconnectRevoked = (
  listener: Listener,
  connection: Connection,
  reason: string,
  alert: Alerting
): void => {
  const { services, sessionId } = connection
  // Checks can overlap: a reload that changes a listener's trust starts two.
  if (connection.hasPendingClose) return
  services.counters.connections_revoked_total++
  services.log.warning("client disconnected: not allowed any more", {
    client_id: sessionId,
    user_name: connection.subject.userName,
    reason,
    listener: listener.settings.name
  }, alert)
  if (reason === suspended.reason || reason === userDeleted) {
    return connection.post({ _tag: "Close", reasonCode: ReasonCode.AdministrativeAction, reason })
  }
  const summary = "not allowed any more"
  const detail = `${summary}: ${reason}`
  connection.post({ _tag: "Close", reasonCode: ReasonCode.NotAuthorized, reason: summary, detail })
}

/** A check of certificates and tenants alone asks no authenticator and no source of access rules, so it may run often. */
type Extent = "all" | "certificates"

export const recheckClients = Effect.fn("recheckClients")(function* (
  broker: CheckedBroker,
  settings: Settings,
  extent: Extent = "all"
): Effect.fn.Return<void> {
  const { authentication } = settings
  const { builtIn, services, sessions } = broker
  const { leaks } = services
  const objectionTo = (listener: Listener, connection: Connection) => {
    if (connection.hasEnded) return undefined
    const refusal = tenantObjection(services.authentication, settings, connection)
    if (refusal !== undefined) return { reason: refusal.reason, alert: revokedOnPurpose }
    if (leaks.size > 0 && leaks.leakedNameOf(loginIn(connection.subject)) !== undefined) {
      return { reason: "its credential has leaked", alert: revokedOnPurpose }
    }
    if (authentication.whenRevoked === "keep") return undefined
    const distrust = distrustOf(connection.socket.peerCertificate, listener.trust, builtIn.clientCertificates, true)
    if (distrust !== undefined) {
      return { reason: distrust.reason, alert: distrust === revoked ? clientsRevoked : clientsDistrusted }
    }
    if (extent !== "all") return undefined
    const reason = deletionOf(broker, connection) ?? reasonToDisconnect(broker, settings, listener, connection)
    return reason === undefined ? undefined : { reason, alert: revokedOnPurpose }
  }
  let hasLostWills = false
  const check = (listener: Listener, connection: Connection): void => {
    // The client is not authenticated yet. The chain in force will authenticate it, or will check its result again
    // (ConnectAttempt.ts).
    if (!connection.connected && connection.subject.by === undefined) return
    const { sessionId } = connection
    const objection = objectionTo(listener, connection)
    if (objection !== undefined) {
      const { alert, reason } = objection
      const lost = lostCredentialOf(services, listener, connection)
      const will = lost === undefined ? undefined : sessions.get(sessionId)?.lastWill
      if (will?.subject === connection.subject) {
        will.lostCredential = lost
        hasLostWills = true
      }
      return disconnectRevoked(listener, connection, reason, alert)
    }
    if (extent === "certificates") return
    // The session may be attached already while the CONNACK still waits for the store.
    const session = sessions.get(sessionId)
    session?.command({ _tag: "Step", run: () => applyChangedRules(session, "the rules have changed") })
  }
  for (const listener of broker.listeners.open) {
    const connections = [...listener.connections]
    for (let at = 0; at < connections.length; at += atATime) {
      for (const connection of connections.slice(at, at + atATime)) check(listener, connection)
      yield* Effect.sleep(0)
    }
  }
  if (extent === "all") yield* recheckOtherSessions(broker)
  const hasLists = broker.listeners.open.some(({ trust }) => trust?.hasLists)
  if (leaks.hasAny || hasLists || hasLostWills) yield* stopStolen(broker)
})

/** The sessions that no listener knows: those of absent clients, of bridges and of message rules. */
const recheckOtherSessions = Effect.fnUntraced(function* ({ sessions }: CheckedBroker) {
  // The iterator also returns sessions that begin meanwhile, so it might never end.
  let left = sessions.size
  for (const session of sessions.all()) {
    if (left-- === 0) break
    if (left % atATime === 0) yield* Effect.sleep(0)
    // An authorizer withholds everything until it has the new rules, also from a session without subscriptions.
    const needsCheck = session.subscriptions !== null || (session.lazyOutgoing?.acl ?? null) !== null
    if ((session.connected && session.isOfClient) || !needsCheck) continue
    session.command({ _tag: "Step", run: () => applyChangedRules(session, "the rules have changed") })
  }
})

/** If the files are invalid, the change fails and the listener keeps its trust. */
const trustAfter = (listener: Listener, next: ListenerSettings, settings: Settings) =>
  !isTlsType(next.type) || next.clientCertificate === "off"
    ? Effect.succeed(undefined)
    : readCertificates(next, settings).pipe(
      Effect.flatMap((files) => clientTrustOf(files, next)),
      Effect.orElseSucceed(() => listener.trust)
    )

/** Counts the clients that other settings and their chains would disconnect, on the listeners that stay open. */
export const countRevoked = Effect.fnUntraced(function* (
  { builtIn, listeners, services }: CheckedBroker,
  settings: Settings,
  authentication: AuthenticationInForce
): Effect.fn.Return<number> {
  const { tenantGate } = services.authentication
  const withGate = { ...authentication, ...tenantGate && { tenantGate } }
  const revokes = settings.authentication.whenRevoked !== "keep"
  const inForce = { builtIn, services: { authentication } }
  let count = 0
  for (const listener of listeners.open) {
    const next = settings.listeners.find(({ enabled, name }) => enabled && name === listener.settings.name)
    if (next === undefined || listener.connections.size === 0) continue
    const admits = admitsBy(next)
    const trust = yield* trustAfter(listener, next, settings)
    const isRevoked = (one: Connection) =>
      one.connected && (isMisplaced(withGate, one.subject, one.socket.peerCertificate, settings) ||
        (revokes && (distrustOf(one.socket.peerCertificate, trust, builtIn.clientCertificates, true) ??
          reasonToDisconnect(inForce, settings, { admits }, one))))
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
  live.afterChange(() => recheckClients(broker, live.current))
  const changes = Effect.runSync(Queue.sliding<true>(1))
  let due: Extent = "certificates"
  const changed = (extent: Extent) => () => {
    if (extent === "all") due = extent
    Queue.offerUnsafe(changes, true)
  }
  const recheck = () => {
    const extent = due
    due = "certificates"
    return recheckClients(broker, live.current, extent)
  }
  broker.builtIn.rules.onChange.listen(changed("all"))
  broker.builtIn.users.onRestricted.listen(changed("all"))
  const { deletions, users } = broker.builtIn
  // A node that was away may get only the marker, because the name is in use again.
  deletions.changed.listen((name) => {
    const marker = deletions.find(name)
    if (marker !== undefined && marker.keeps_clients !== true) changed("all")()
  })
  const unmarked = Effect.runSync(Queue.sliding<true>(1))
  users.onDeleted.listen((name) => {
    if (deletions.find(name)?.keeps_clients !== true) Queue.offerUnsafe(unmarked, true)
  })
  const followUnmarked = Queue.take(unmarked).pipe(
    Effect.andThen(Effect.sleep(unmarkedMillis)),
    Effect.map(changed("all"))
  )
  broker.builtIn.tokenKeys.onWithdrawn.listen(changed("all"))
  broker.builtIn.clientCertificates.onRevoked.listen(changed("certificates"))
  const { leaks, tenants } = broker.builtIn
  leaks.onDeclared.listen(changed("certificates"))
  leaks.isInCrl.set((name, id) =>
    broker.listeners.open.some(({ settings, trust }) => settings.name === name && trust?.hasRevoked(id))
  )
  // The node may have learned of a leak during its start, or just before a crash.
  if (leaks.hasAny) changed("certificates")()
  tenants.changed.listen(({ after, before }) => {
    // The first tenant puts up the fence for clients without a login.
    if (before === undefined && tenants.size <= 1) return changed("all")()
    const concernsClients = before === undefined
      ? live.current.listeners.some(({ mountpoint }) => mountpoint !== "")
      : after?.generation !== before.generation || after.isSuspended
    if (concernsClients) changed("certificates")()
  })
  broker.listeners.onTrustChanged.listen(changed("certificates"))
  return {
    id: "rejudging",
    kind: "worker",
    restart: "permanent",
    start: Effect.raceFirst(
      Effect.forever(Effect.andThen(Queue.take(changes), recheck)),
      Effect.forever(followUnmarked)
    )
  }
}
