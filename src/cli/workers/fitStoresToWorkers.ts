// Runs before a node starts, and decides which stores have to give their content away because the number of workers has
// changed. app/regroupStores.ts moves the content. Used by start.ts and runWorkers.ts. No client can connect to this node
// before that has ended. After a kill, the next start goes on with it.
import { Effect } from "effect"
import type { Regrouping, StoreOwner } from "../../app/regroupStores.ts"
import { orExit } from "../../base/terminal/Exit.ts"
import type { LoadedSettings } from "../../config/loadSettings.ts"
import { isOnNetwork, nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { firstMember, nameAsWorker, nodeOfWorker } from "../../config/workerSettings.ts"
import { ownershipOf } from "../../store/openEngine.ts"
import { mayHaveData } from "../../store/transfer/emptyStore.ts"
import { readStoredMember } from "../../store/workers/storedMember.ts"
import { type WorkerStore, workerStore } from "../../store/workers/WorkerStore.ts"
import { findStores, keepsNothing, openReader } from "../../store/workers/workerStores.ts"

/** In a shared database, the other members adopt the store of a missing worker. */
export const needsFitting = Effect.fnUntraced(function* (settings: Settings) {
  if (keepsNothing(settings)) return false
  const choice = yield* ownershipOf(firstMember(settings))
  return choice._tag === "Apart" || (choice._tag === "Member" && choice.hasGossiped)
})

export const fitStores = Effect.fnUntraced(
  function* (loaded: LoadedSettings) {
    const settings = withGossip(loaded.settings)
    const { workers } = settings.node
    let stores = yield* storesWithData(settings)
    const [first] = stores
    if (first?.worker === 1 && isOnNetwork(settings) && differsByWorker(first.name, nameAtStart(settings, 1))) {
      // Other nodes keep messages for the former name. So that member leaves, and the first store begins anew.
      const keeps = (worker: number) => worker >= 2 && worker <= Math.max(2, workers)
      yield* regroup(loaded, groupsOf(settings, stores, keeps))
      stores = yield* storesWithData(settings)
    }
    const hasSurplus = stores.some(({ worker }) => worker > workers)
    const isRenamed = stores.some(({ name, worker }) => worker > 1 && name !== nameAtStart(settings, worker))
    if (hasSurplus || (isRenamed && !isOnNetwork(settings))) {
      yield* regroup(loaded, groupsOf(settings, stores, (worker) => worker <= workers))
    }
  }
)

/** Like `fitStores`, but a failure ends the process. */
export const fitStoresToWorkers = (loaded: LoadedSettings) =>
  orExit(Effect.when(fitStores(loaded), needsFitting(loaded.settings)))

/** The names that the stores have now must not get into a table of members. */
const withGossip = (settings: Settings): Settings => ({
  ...settings,
  cluster: { ...settings.cluster, ownership: "gossip" }
})

/** The stores may have messages of stored bridges and message rules. */
const regroup = Effect.fnUntraced(function* (base: LoadedSettings, groups: Regrouping) {
  const { regroupStores } = yield* Effect.promise(() => import("../../app/regroupStores.ts"))
  const { usableOnDisk } = yield* Effect.promise(() => import("../../app/settings/storedOnDisk.ts"))
  yield* regroupStores(withGossip((yield* usableOnDisk(base)).loaded.settings), groups)
})

const nameAtStart = (settings: Settings, worker: number): string =>
  settings.node.workers === 1 && worker === 1 ? nodeNameOf(settings) : nameAsWorker(settings, worker)

/** True for "n@host" and "n-1@host". */
const differsByWorker = (one: string, other: string): boolean =>
  nodeOfWorker(one) === other || nodeOfWorker(other) === one

/** `keeps` selects the workers that get the content of the other stores. */
const groupsOf = (
  settings: Settings,
  stores: ReadonlyArray<StoreOwner>,
  keeps: (worker: number) => boolean
): Regrouping => {
  const storeOwnerOf = (worker: number): StoreOwner => {
    const nextName = nameAtStart(settings, worker)
    return stores.find((store) => store.worker === worker) ?? { worker, name: nextName, nextName }
  }
  const workers = Array.from({ length: Math.max(2, settings.node.workers) }, (_, index) => index + 1)
  // The first store stays in use. So it leaves last, and learns that the others have left.
  const leaving = stores.filter(({ worker }) => !keeps(worker)).toReversed()
  return { staying: workers.filter(keeps).map(storeOwnerOf), leaving }
}

/** A node that has no workers and had none does not look into its store here. */
const storesWithData = Effect.fnUntraced(function* (settings: Settings) {
  const further: Array<StoreOwner> = []
  for (const store of (yield* findStores(settings)).slice(1)) {
    const assumed = assumedOwner(settings, store.worker, true)
    // The broker repairs a damaged store, or reports why it cannot.
    further.push(...(yield* Effect.orElseSucceed(readOwner(store, assumed), () => [assumed])))
  }
  if (further.length === 0 && settings.node.workers === 1) return []
  const first = readOwner(workerStore(settings, 1), assumedOwner(settings, 1, further.length > 0))
  // A new node has no store yet.
  return [...(yield* Effect.orElseSucceed(first, () => [])), ...further]
})

/** Returns nothing for an empty store. */
const readOwner = Effect.fnUntraced(function* (store: WorkerStore, assumed: StoreOwner) {
  const reader = yield* openReader(store)
  if (!(yield* mayHaveData(reader))) return []
  return [{ ...assumed, name: (yield* readStoredMember(reader))?.name ?? assumed.name }]
}, Effect.scoped)

/** A store that was in no cluster has no stored name. It follows from the settings, unless these have changed too. */
const assumedOwner = (settings: Settings, worker: number, hadWorkers: boolean): StoreOwner => ({
  worker,
  name: hadWorkers ? nameAsWorker(settings, worker) : nodeNameOf(settings),
  nextName: nameAtStart(settings, worker)
})
