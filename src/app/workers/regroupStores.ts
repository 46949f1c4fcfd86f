// Moves the content of some stores of a node into its other stores, before the node starts. handOverStores.ts moves all
// that a cluster can move. This file then settles each store that has left.
// Invariant: a store is emptied only if other stores have all that was in it. Otherwise the next start tries again.
import { Clock, Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import { storeOfWorker, workerDirectory } from "../../config/workerSettings.ts"
import { describeHeld, type HeldState } from "../../manage/cluster/ClusteredNode.ts"
import { deadLetterKind } from "../../messageRules/DeadLetters.ts"
import { stateKind } from "../../plugin/PluginStates.ts"
import { eachRecord } from "../../store/eachRecord.ts"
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
  const results = yield* handOverStores(settings, regrouping)
  const log = yield* logSink
  const open = (worker: number) =>
    openEngine(storeOfWorker(settings, worker), workerDirectory(settings.node.dataDir, worker), log)
  const successor = yield* open(staying[0]?.worker ?? 1)
  for (const { leftovers, owner } of results) {
    yield* Effect.scoped(Effect.flatMap(open(owner.worker), (engine) =>
      // The node goes on using its first store.
      owner.worker === 1 ? rename(engine, owner) : retire(engine, successor, leftovers)))
  }
}, Effect.scoped)

const rename = Effect.fnUntraced(function* (engine: Engine, { nextName }: StoreOwner) {
  const epoch = (yield* readStoredMember(engine))?.epoch ?? 0
  const records = [storedMemberRecord({ name: nextName, epoch })]
  yield* engine.commit({ ...noChanges, records }, engine.highest.committedAt)
})

const retire = Effect.fnUntraced(function* (engine: Engine, successor: Engine, leftovers: ReadonlyArray<HeldState>) {
  const store = engine.description
  if (leftovers.length > 0) {
    return yield* Effect.logWarning(
      "workers: the store of a former worker still has data, and the next start tries again",
      { store, reason: describeHeld(leftovers) }
    )
  }
  const dropped = yield* copyOwnRecords(engine, successor)
  yield* emptyStore(engine, yield* Clock.currentTimeMillis)
  yield* Effect.logInfo("workers: the store of a former worker is taken over", {
    store,
    ...(dropped > 0 && { plugin_values_dropped: dropped })
  })
})

/**
 * Copies the records that no cluster moves or replicates: refused results of former message rules, the state of plugins,
 * and losses. The successor keeps its own value of a key. Returns how many other values are dropped for that.
 */
const copyOwnRecords = Effect.fnUntraced(function* (engine: Engine, successor: Engine) {
  const changes = growingChanges()
  let dropped = 0
  for (const kind of [deadLetterKind, stateKind, lossKind]) {
    const present = new Map<string, Uint8Array>()
    yield* eachRecord(successor, kind, ({ key, value }) => present.set(key, value))
    yield* eachRecord(engine, kind, (record) => {
      const own = present.get(record.key)
      if (own === undefined) changes.records.push(record)
      else if (Buffer.compare(own, record.value) !== 0) dropped++
    })
  }
  yield* successor.commit(changes, successor.highest.committedAt)
  return dropped
})
