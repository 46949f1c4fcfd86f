// Restores streams, sessions, their subscriptions, and delayed and retained messages from the store before the broker
// listens. Queued messages stay in the store until their clients connect. When this is done, every published message
// reaches every durable subscription.
import { Effect } from "effect"
import { inSlices } from "../../base/otp/inSlices.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import { until } from "../../base/otp/until.ts"
import { getOrInsert, sumOf } from "../../base/std/collections.ts"
import { delayedKind } from "../../broker/publish/delayed/DelayedMessage.ts"
import { refundExpiry } from "../../broker/refundExpiry.ts"
import { bridgeKind } from "../../broker/session/bridges/BridgeRegister.ts"
import { groupOfRow } from "../../broker/session/groups/SubQueue.ts"
import { beginRestored } from "../../broker/session/life/restore.ts"
import { sentKind } from "../../broker/session/move/SessionMove.ts"
import { takenKind } from "../../broker/session/move/TakenDeliveries.ts"
import { applyPersistentExpiry } from "../../broker/session/persistentExpiry.ts"
import { QueueEviction } from "../../broker/session/QueueEviction.ts"
import type { Session } from "../../broker/session/Session.ts"
import type { Sessions } from "../../broker/session/Sessions.ts"
import { storedSubscription } from "../../broker/session/subscriptions/Subscriptions.ts"
import { blockKind, logKind, runKind, segmentKind } from "../../broker/stream/log/records.ts"
import { type SessionKind, shownClient } from "../../config/sessionIds.ts"
import { lostByFailure } from "../../metrics/generalAlerts.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { type Engine, type StoredSession, type StoreFailure, storeFailure } from "../../store/Engine.ts"
import { readableMessage } from "../../store/storedMessage.ts"
import {
  damageIn,
  damageInQueues,
  type NodeState,
  type StoredQueue,
  type StoredState
} from "../../store/StoredState.ts"
import type { Core } from "../start/startCore.ts"
import { followDowntimes } from "./followDowntimes.ts"
import type { DurableStore } from "./openStore.ts"
import { reportRewinds } from "./reportRewinds.ts"

const sessionsPerPage = 1_000
const retainedPerPage = 1_000
/** Retained messages are read in pages of about this size. */
const retainedPageBytes = 4 * 1024 * 1024
/** The log gets a line about the progress at most this often. */
const progressMillis = 1_000

/** The sessions of bridges need their records, and a group needs its members. */
const order = ["streams", "bridge_queues", "rule_queues", "sessions", "delayed", "retained", "group_queues"] as const

interface Recovery extends Pick<Core, "services" | "sessions"> {
  readonly store: DurableStore
  readonly found: Array<{ readonly session: Session; readonly crashed: boolean }>
  /** The rows of the group queues. They stand among those of the sessions. */
  readonly subQueues: Map<string, Array<StoredSession>>
  readonly read: { sessions: number; messages: number; retained: number }
  readonly expired: { sessions: number; queued_messages: number; retained: number }
  /** Runs after each page. */
  readonly progress: Effect.Effect<void>
}

/** `beginSessions` starts their deadlines. It can publish wills, so it has to run after the node has joined its cluster. */
export const restoreFromStore = Effect.fn("restoreFromStore")(function* (
  core: Core,
  store: DurableStore
) {
  const { live, services, sessions } = core
  const { now } = services.scheduler.clock
  const started = now()
  let saidAt = started
  const read = { sessions: 0, messages: 0, retained: 0 }
  const expired = { sessions: 0, queued_messages: 0, retained: 0 }
  const progress = Effect.gen(function* () {
    // The router processes the subscriptions of this page, and the event loop serves its sockets.
    yield* idle(services)
    if (now() - saidAt < progressMillis) return
    saidAt = now()
    yield* Effect.logInfo("reading the store", { sessions: read.sessions, retained: read.retained })
  })
  const recovery: Recovery = { services, sessions, store, found: [], subQueues: new Map(), read, expired, progress }
  const state = stateOf(recovery)
  for (const kind of order) yield* state[kind].restore
  const finishRewinds = yield* reportRewinds(core, store)
  store.clock.reportStart(services.log, { ...expired, delayed: services.delayed.countDue(now()) })
  services.delayed.reschedule(services.scheduler.clock.downtimes)
  if (read.sessions + read.retained + read.messages > 0) {
    yield* Effect.logInfo("the store has been read", { ...read, milliseconds: now() - started })
  }
  const applyExpiry = inSlices(services.scheduler, () => applyPersistentExpiry(sessions))
  // A zone may have its own value, so each change of settings asks the sessions.
  live.afterChange(() => applyExpiry)
  const { engine } = store
  const beginSessions = engine === undefined ? Effect.void : Effect.suspend(() => {
    for (const { crashed, session } of recovery.found.splice(0)) beginRestored(session, crashed)
    finishRewinds()
    sessions.transfers.mergeRestored()
    services.groups.begin()
    followDowntimes(core, store, engine)
    return Effect.andThen(applyExpiry, services.cluster.reconciler === null ? idle(services) : Effect.void)
  })
  return { state, beginSessions }
})

const stateOf = (recovery: Recovery): Pick<NodeState, (typeof order)[number]> => {
  const { subQueues, services, sessions, store: { engine, losses } } = recovery
  const { delayed, groups, retainer, scheduler, settings, streams } = services
  const ifStored = (restore: (engine: Engine) => StoredState["restore"]) =>
    engine === undefined ? Effect.void : restore(engine)
  // The queue of a group ends when it is empty. Its losses still need its name.
  const restoredSubQueues = () =>
    [...subQueues].flatMap(([clientId, rows]) => rows.map(({ row }) => ({ clientId, number: row.session, bytes: 0 })))
  return {
    sessions: {
      ...queueState(scheduler, () => queuesOfSessions(sessions, "client")),
      restore: ifStored((engine) => restoreSessions(recovery, engine)),
      // It has the queues of groups too, because it compares them with those of sessions.
      expendable: new QueueEviction(sessions)
    },
    retained: {
      restore: ifStored((engine) => restoreRetained(recovery, engine)),
      size: Effect.sync(() => retainer.payloadBytes),
      expendable: null,
      damage: damageIn("retained")
    },
    group_queues: {
      ...queueState(
        scheduler,
        () => [...groups.values()].flatMap(({ subQueues }) => subQueues.all).concat(restoredSubQueues())
      ),
      restore: ifStored(() => Effect.map(idle(services), () => groups.restore(subQueues)))
    },
    bridge_queues: {
      ...queueState(scheduler, () => queuesOfSessions(sessions, "bridge")),
      restore: ifStored((engine) =>
        eachRecord(engine, bridgeKind.name, ({ key, value }) => sessions.bridges.load(key, value))
      )
    },
    rule_queues: {
      ...queueState(scheduler, () => queuesOfSessions(sessions, "rule")),
      restore: Effect.void
    },
    streams: {
      restore: Effect.andThen(streams.restore(), streams.apply(settings)),
      size: Effect.sync(() => streams.bytes),
      expendable: streams,
      damage: damageIn("record", [logKind, runKind, segmentKind, blockKind])
    },
    delayed: {
      restore: ifStored((engine) => delayed.restore(engine, losses.reportUndecodable)),
      size: Effect.sync(() => delayed.bytes),
      expendable: null,
      damage: damageIn("record", [delayedKind])
    }
  }
}

const restoreSessions = Effect.fnUntraced(function* (recovery: Recovery, engine: Engine) {
  const { expired, found, subQueues, progress, read, services, sessions, store } = recovery
  const now = services.scheduler.refresh()
  const { crashedAt, livedUntil, stoppedAt } = store.clock
  for (let after = 0;;) {
    const page = yield* readable(`sessions after number ${after}`, engine.readSessions(after, sessionsPerPage))
    for (const stored of page) {
      after = stored.row.session
      if (stored.row.deadLetters !== undefined) {
        services.deadLetters.keeper?.restore(stored)
        continue
      }
      read.messages += stored.pending
      const group = groupOfRow(stored.row)
      if (group !== undefined) {
        getOrInsert(subQueues, group, () => []).push(stored)
        continue
      }
      read.sessions++
      const subscriptions = stored.subscriptions.flatMap(storedSubscription)
      const session = sessions.restore(stored, subscriptions, stored.row.connected ? livedUntil : stoppedAt)
      if (stored.row.connected) session.leftAt = crashedAt
      if (stored.row.expiryMillis > 0 && session.details.expiresAt <= now) {
        expired.sessions++
        expired.queued_messages += stored.pending
      }
      found.push({ session, crashed: stored.row.connected })
      // The router refuses subscriptions while its mailbox is full.
      while (subscriptions.length > 0 && !services.router.subscribe(session, subscriptions, () => {})) {
        yield* idle(services)
      }
    }
    if (page.length === 0) break
    yield* progress
  }
  yield* eachRecord(engine, takenKind, ({ key, value }) => sessions.transfers.restoreTaken(key, value))
  yield* eachRecord(engine, sentKind, ({ key, value }) => sessions.transfers.restoreSent(key, value))
})

const restoreRetained = Effect.fnUntraced(function* ({ expired, progress, read, services }: Recovery, engine: Engine) {
  let limit = 64
  for (let after = "";;) {
    const page = yield* readable(
      `retained messages after ${JSON.stringify(after)}`,
      engine.readRetained(after, limit)
    )
    const bytes = 1 + sumOf(page, ({ message }) => message.packet.length)
    limit = Math.max(1, Math.min(retainedPerPage, limit * 2, Math.floor(limit * retainedPageBytes / bytes)))
    for (const { message: content, topic } of page) {
      after = topic
      const message = readableMessage(
        content,
        services.topics,
        (reason) =>
          services.log.error(
            "store: a retained message cannot be read and stays in the store",
            { topic, reason },
            lostByFailure
          )
      )
      if (message === undefined) continue
      const { clock: { downtimes }, now } = services.scheduler
      const isExpired = refundExpiry(downtimes, message).isExpired(now)
      if (isExpired) expired.retained++
      if (isExpired && downtimes.keptUntil(message.receivedAt, message.expiresAt) <= now) {
        services.journal.retained.put(topic, null)
        services.budget.willFree(content.packet.length)
      } else services.retainer.restore(message)
    }
    read.retained += page.length
    if (page.length === 0) break
    yield* progress
  }
})

/** If the engine cannot decode a row, the broker reports damage in one line. */
const readable = <A>(what: string, page: Effect.Effect<A, StoreFailure>): Effect.Effect<A, StoreFailure> =>
  Effect.catchDefect(
    page,
    (defect) => Effect.fail(storeFailure("damaged", `the store's ${what} cannot be read: ${String(defect)}`))
  )

/** Waits until no actor has anything to do. */
const idle = ({ scheduler }: Core["services"]): Effect.Effect<void> => until(() => !scheduler.busy, 0)

function* queuesOfSessions(sessions: Sessions, kind: SessionKind): Iterable<StoredQueue> {
  for (const session of [...kind === "client" ? sessions.ofClients() : sessions.ofBridgesAndRules()]) {
    if (session.kind !== kind) continue
    const { clientId, details: { outgoing }, durable } = session
    const bytes = outgoing === null
      ? durable?.storedBytes ?? 0
      : outgoing.inflight.bytes + outgoing.queue.bytes + outgoing.onDisk.bytes
    yield { clientId, number: durable?.number, bytes }
  }
}

/** Size and damage of the kinds of state that are queues. The store keeps each queue as a session with a number. */
const queueState = (
  scheduler: Scheduler,
  queues: () => Iterable<StoredQueue>
): Omit<StoredState, "restore"> => ({
  size: inSlices(scheduler, function* () {
    let sum = 0
    for (const { bytes, number } of queues()) {
      if (number !== undefined) sum += bytes
      yield 1
    }
    return sum
  }),
  expendable: null,
  damage: damageInQueues(scheduler, function* () {
    for (const { clientId, number = 0 } of queues()) yield { number, name: shownClient(clientId) }
  })
})
