// Moves the content of some stores of a node into its other stores, before the node starts. handOverStores.ts moves all
// that a cluster can move. This file then settles each store that has left.
// Invariant: a store is emptied only if other stores have all that was in it. Otherwise the next start tries again.
import { Clock, Effect } from "effect"
import { outboxKind } from "../../cluster/forward/outboxRecords.ts"
import { isOfClient } from "../../config/sessionIds.ts"
import type { Settings } from "../../config/Settings.ts"
import { storeOfWorker, workerDirectory } from "../../config/workerSettings.ts"
import { setAsideKind } from "../../messageRules/SetAside.ts"
import { stateKind } from "../../plugin/PluginStates.ts"
import { delayedKind } from "../../publish/delayed/DelayedMessage.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { eachSession } from "../../store/eachSession.ts"
import { type Engine, growingChanges, noChanges } from "../../store/Engine.ts"
import { lossKind } from "../../store/Loss.ts"
import { openEngine } from "../../store/openEngine.ts"
import { emptyStore } from "../../store/transfer/emptyStore.ts"
import { readStoredMember, storedMemberRecord } from "../../store/workers/storedMember.ts"
import { logSink } from "../makeFoundation.ts"
import { handOverStores } from "./handOverStores.ts"
import type { Regrouping, StoreOwner } from "./Regrouping.ts"

export const regroupStores = Effect.fnUntraced(function* (settings: Settings, regrouping: Regrouping) {
  const { leaving, staying } = regrouping
  const names = (owners: ReadonlyArray<StoreOwner>) => owners.map(({ name }) => name).join(", ")
  yield* Effect.logInfo("workers: taking over the stores of former members", {
    from: names(leaving),
    to: names(staying)
  })
  const unsure = yield* handOverStores(settings, regrouping)
  const log = yield* logSink
  const open = (worker: number) =>
    openEngine(storeOfWorker(settings, worker), workerDirectory(settings.node.dataDir, worker), log)
  const heir = yield* open(staying[0]?.worker ?? 1)
  for (const owner of leaving) {
    yield* Effect.scoped(Effect.flatMap(open(owner.worker), (engine) =>
      // The node goes on using its first store.
      owner.worker === 1 ? rename(engine, owner) : retire(engine, heir, !unsure.includes(owner))))
  }
}, Effect.scoped)

const rename = Effect.fnUntraced(function* (engine: Engine, { nextName }: StoreOwner) {
  const epoch = (yield* readStoredMember(engine))?.epoch ?? 0
  const records = [storedMemberRecord({ name: nextName, epoch })]
  yield* engine.commit({ ...noChanges, records }, engine.highest.committedAt)
})

const retire = Effect.fnUntraced(function* (engine: Engine, heir: Engine, hasPassedReplicas: boolean) {
  const store = engine.description
  const left = { sessions: 0, outbox_records: 0, delayed: 0 }
  // A bridge or a message rule opens an empty session again when its session has moved.
  yield* eachSession(engine, ({ owed, row }) => left.sessions += Number(isOfClient(row.clientId) || owed > 0))
  yield* eachRecord(engine, outboxKind, () => left.outbox_records++)
  yield* eachRecord(engine, delayedKind, () => left.delayed++)
  if (left.sessions + left.outbox_records + left.delayed > 0 || !hasPassedReplicas) {
    return yield* Effect.logWarning(
      "workers: the store of a former worker still has data, and the next start tries again",
      { store, ...left, reason: reasonOf(left) }
    )
  }
  const dropped = yield* copyOwnRecords(engine, heir)
  yield* emptyStore(engine, yield* Clock.currentTimeMillis)
  yield* Effect.logInfo("workers: the store of a former worker is taken over", {
    store,
    ...(dropped > 0 && { plugin_values_dropped: dropped })
  })
})

/**
 * Copies the records that no cluster moves or replicates: refused results of message rules, the state of plugins, and
 * losses. The heir keeps its own value of a key. Returns how many other values are dropped for that.
 */
const copyOwnRecords = Effect.fnUntraced(function* (engine: Engine, heir: Engine) {
  const changes = growingChanges()
  let dropped = 0
  for (const kind of [setAsideKind, stateKind, lossKind]) {
    const present = new Map<string, Uint8Array>()
    yield* eachRecord(heir, kind, ({ key, value }) => present.set(key, value))
    yield* eachRecord(engine, kind, (record) => {
      const own = present.get(record.key)
      if (own === undefined) changes.records.push(record)
      else if (Buffer.compare(own, record.value) !== 0) dropped++
    })
  }
  yield* heir.commit(changes, heir.highest.committedAt)
  return dropped
})

const reasonOf = (left: Readonly<Record<"sessions" | "outbox_records" | "delayed", number>>): string =>
  left.sessions > 0
    ? "the other workers have not taken its sessions; see session.max_sessions"
    : left.outbox_records > 0
    ? "it keeps messages for a member of the cluster that does not answer"
    : left.delayed > 0
    ? "the other workers have not taken its delayed messages"
    : "the other workers have not taken its retained messages or users; see the limits of [retain]"
