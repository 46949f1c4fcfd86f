// Looks up the users and the access rules of connected clients again, because a database, a directory or an HTTP service
// does not tell the broker of a change. The technique is a timing wheel: an interval has slots, and each client belongs
// to one of them. Only a few look-ups run at a time, so a slow back end stretches the interval and still serves logins.
// Invariant: a look-up that fails changes nothing.
import { Effect, Queue } from "effect"
import { revokedOnPurpose } from "../../access/alerts.ts"
import { chainFor } from "../../access/authentication/Authentication.ts"
import type { ChildSpec } from "../../base/otp/Supervisor.ts"
import type { Connection } from "../../broker/connection/Connection.ts"
import type { Listener } from "../../broker/listener/Listener.ts"
import { applyLookedUpRules } from "../../broker/session/access/applyRules.ts"
import { authenticatorDeclarations } from "../../config/sections/authentication.ts"
import type { Settings } from "../../config/Settings.ts"
import type { LiveSettings } from "../../manage/config/LiveSettings.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { disconnectRevoked } from "./recheckClients.ts"

type Node = Parts<"listeners" | "services" | "sessions">

const atATime = 4
const mostSlots = 60
const shortestSlotMillis = 250
/** A session that ends drops its commands, so the wait for one needs a limit. */
const sessionMillis = 10_000

interface Round {
  /** Infinity means that there is nothing to look up. */
  readonly intervalMillis: () => number
  readonly lookUp: (listener: Listener, connection: Connection) => Effect.Effect<void>
}

const backEnds: ReadonlySet<string> = new Set(
  Object.entries(authenticatorDeclarations).flatMap(([type, { fields }]) => "poolSize" in fields ? type : [])
)

const usersInterval = ({ authentication: { links, recheckMillis, whenRevoked }, listeners }: Settings): number => {
  const hasBackEnd = [links, ...listeners.map((one) => one.authentication)].flat().some((type) => backEnds.has(type))
  return hasBackEnd && whenRevoked === "disconnect" ? recheckMillis : Infinity
}

const users = ({ services }: Node, live: LiveSettings): Round => ({
  intervalMillis: () => usersInterval(live.current),
  lookUp: Effect.fnUntraced(function* (listener, connection) {
    const { by, login } = connection.subject
    if (by === undefined || login === undefined) return
    const chain = () => chainFor(services.authentication, listener.settings.name)
    const reason = yield* chain().lookUp(by, login)
    if (reason === undefined) return
    login.isRevoked = true
    // Otherwise the client could come back with its cached login.
    chain().forget()
    if (!connection.hasEnded) disconnectRevoked(listener, connection, `${by}: ${reason}`, revokedOnPurpose)
  })
})

const accessRules = ({ services: { rules }, sessions }: Node, live: LiveSettings): Round => ({
  intervalMillis: () =>
    Math.min(
      rules.authorization.asks("http") ? live.current.authentication.recheckMillis : Infinity,
      ...rules.authorization.databases.map(({ refreshMillis }) => refreshMillis)
    ),
  lookUp: Effect.fnUntraced(function* (_, { sessionId, subject }) {
    for (const database of rules.authorization.databases) yield* database.refresh(subject)
    const session = sessions.get(sessionId)
    if (session === undefined || session.subscriptions === null) return
    const applied = Effect.callback<void>((resume) =>
      void session.command({ _tag: "Step", run: () => applyLookedUpRules(session, () => resume(Effect.void)) })
    )
    yield* Effect.timeoutOption(applied, sessionMillis)
  })
})

/** The millisecond of its connection spreads even a fleet that has connected at once, and costs no memory. */
const clientsOfSlot = ({ listeners }: Node, slot: number, slots: number) => {
  const clients: Array<readonly [Listener, Connection]> = []
  for (const listener of listeners.open) {
    for (const one of listener.connections) {
      if (one.connected && Math.floor(one.connectedAt) % slots === slot) clients.push([listener, one])
    }
  }
  return clients
}

const goRound = Effect.fnUntraced(
  function* (node: Node, { intervalMillis, lookUp }: Round, changes: Queue.Queue<true>) {
    for (let turn = 0;; turn++) {
      const interval = intervalMillis()
      if (interval === Infinity) {
        yield* Queue.take(changes)
        continue
      }
      const slots = Math.min(mostSlots, Math.ceil(interval / shortestSlotMillis))
      const work = Effect.forEach(
        clientsOfSlot(node, turn % slots, slots),
        ([listener, connection]) => connection.hasEnded ? Effect.void : lookUp(listener, connection),
        { concurrency: atATime, discard: true }
      )
      const pause = Effect.timeoutOption(Queue.take(changes), interval / slots)
      yield* Effect.all([work, pause], { concurrency: 2, discard: true })
    }
  }
)

/** A child of the supervision tree. Without a back end it waits for a change of the settings. */
export const clientLookUps = (node: Node, live: LiveSettings): ChildSpec => {
  const rounds = [users(node, live), accessRules(node, live)].map((round) => {
    const changes = Effect.runSync(Queue.sliding<true>(1))
    live.afterChange(() => Effect.asVoid(Queue.offer(changes, true)))
    return goRound(node, round, changes)
  })
  return {
    id: "look-ups",
    kind: "worker",
    restart: "permanent",
    start: Effect.all(rounds, { concurrency: "unbounded", discard: true })
  }
}
