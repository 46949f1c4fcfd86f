// Restores streams, sessions, their subscriptions, and delayed and retained messages from the store before the broker
// listens. Queued messages stay in the store until their clients connect. When this is done, every published message
// reaches every durable subscription.
import { Clock, Effect } from "effect"
import { delayedKind } from "../../publish/delayed/DelayedMessage.ts"
import { bridgeRecords } from "../../session/bridges/BridgeRegister.ts"
import { groupOfRow } from "../../session/groups/Line.ts"
import type { Session } from "../../session/Session.ts"
import type { SessionServices } from "../../session/SessionServices.ts"
import { storedSubscription } from "../../session/subscriptions/Subscriptions.ts"
import { takenKind } from "../../session/move/TakenDeliveries.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type StoredSession, type StoreFailure, storeFailure } from "../../store/Engine.ts"
import { beatMillis } from "../../store/Journal.ts"
import { readableMessage } from "../../store/storedMessage.ts"
import type { Core } from "../startCore.ts"
import type { DurableStore } from "./openStore.ts"

const sessionsPerPage = 1_000
const retainedPerPage = 1_000
/** Retained messages are read in pages of about this size. */
const retainedPageBytes = 4 * 1024 * 1024
/** The log gets a line about the progress at most this often. */
const progressMillis = 1_000

/**
 * Returns the effect that starts the deadlines of the sessions. That effect can publish wills, so it has to run after
 * the node has joined its cluster.
 */
export const restoreFromStore = Effect.fn("restoreFromStore")(function* (
  { services, sessions }: Core,
  { aliveAt, engine }: DurableStore
): Effect.fn.Return<Effect.Effect<void>, StoreFailure> {
  yield* services.streams.restore()
  yield* services.streams.apply(services.settings)
  if (engine === undefined) return Effect.void
  const started = yield* Clock.currentTimeMillis
  let sessionCount = 0
  let retained = 0
  let saidAt = started
  const progress = Effect.fnUntraced(function* () {
    // The router processes the subscriptions of this page, and the event loop serves its sockets.
    yield* idle(services)
    const now = yield* Clock.currentTimeMillis
    if (now - saidAt < progressMillis) return
    saidAt = now
    yield* Effect.logInfo("reading the store", { sessions: sessionCount, retained })
  })

  // The former process may have run until the next commit was due. So its clients count as connected until then.
  const livedUntil = services.scheduler.clock.fromSystemTime(Math.max(engine.highest.committedAt, aliveAt) + beatMillis)
  const committedAt = Math.min(livedUntil, services.scheduler.refresh())
  yield* eachRecord(engine, bridgeRecords, ({ key, value }) => sessions.bridges.load(key, value))
  const found: Array<{ readonly session: Session; readonly crashed: boolean }> = []
  const lines = new Map<string, Array<StoredSession>>()
  let owed = 0
  for (let after = 0;;) {
    const page = yield* readable(`sessions after number ${after}`, engine.readSessions(after, sessionsPerPage))
    for (const stored of page) {
      after = stored.row.session
      owed += stored.owed
      const group = groupOfRow(stored.row)
      if (group !== undefined) {
        if (lines.get(group)?.push(stored) === undefined) lines.set(group, [stored])
        continue
      }
      sessionCount++
      const subscriptions = stored.subscriptions.flatMap(storedSubscription)
      const session = sessions.restore(stored, subscriptions, committedAt)
      found.push({ session, crashed: stored.row.connected })
      // The router refuses subscriptions while its mailbox is full.
      while (subscriptions.length > 0 && !services.router.subscribe(session, subscriptions, () => {})) {
        yield* idle(services)
      }
    }
    if (page.length === 0) break
    yield* progress()
  }
  yield* eachRecord(engine, takenKind, ({ key, value }) => sessions.restoreTaken(key, value))
  yield* eachRecord(engine, delayedKind, ({ key, value }) => services.delayed.restore(key, value))
  let limit = 64
  for (let after = "";;) {
    const page = yield* readable(
      `retained messages after ${JSON.stringify(after)}`,
      engine.readRetained(after, limit)
    )
    const bytes = page.reduce((sum, { message }) => sum + message.packet.length, 1)
    limit = Math.max(1, Math.min(retainedPerPage, limit * 2, Math.floor(limit * retainedPageBytes / bytes)))
    for (const { message: content, topic } of page) {
      after = topic
      const message = readableMessage(
        content,
        services.topics,
        (reason) =>
          services.log.error("store: a retained message cannot be read and stays in the store", { topic, reason })
      )
      if (message === undefined) continue
      if (message.isExpired(services.scheduler.now)) services.journal.retain(topic, null)
      else services.retainer.restore(message)
    }
    retained += page.length
    if (page.length === 0) break
    yield* progress()
  }
  const beginSessions = Effect.suspend(() => {
    for (const { crashed, session } of found.splice(0)) session.begin(crashed)
    sessions.transfers.mergeRestored()
    services.groups.begin()
    return services.cluster.reconciler === null ? idle(services) : Effect.void
  })
  yield* idle(services)
  services.groups.restore(lines)
  if (sessionCount + retained + owed === 0) return beginSessions
  const milliseconds = (yield* Clock.currentTimeMillis) - started
  yield* Effect.logInfo("the store has been read", { sessions: sessionCount, messages: owed, retained, milliseconds })
  return beginSessions
})

/** If the engine cannot decode a row, the broker reports damage in one line. */
const readable = <A>(what: string, page: Effect.Effect<A, StoreFailure>): Effect.Effect<A, StoreFailure> =>
  Effect.catchDefect(
    page,
    (defect) => Effect.fail(storeFailure("damaged", `the store's ${what} cannot be read: ${String(defect)}`))
  )

/** Waits until no actor has anything to do. */
const idle = (services: Pick<SessionServices, "scheduler">): Effect.Effect<void> =>
  Effect.whileLoop({
    while: () => services.scheduler.busy,
    body: () => Effect.sleep(0),
    step: () => {}
  })
