// Moves the content of some stores of a node into its other stores, before the node starts. A hand-over moves all that
// a cluster can move. Then each store that has left is settled.
// Invariant: a store is emptied only if other stores have all that was in it. Otherwise the next start tries again.
import { Clock, Effect } from "effect"
import { join } from "node:path"
import { untilNone } from "../base/otp/until.ts"
import { createDataFolder } from "../base/platform/dataFiles.ts"
import { hostPort, unixPath } from "../base/platform/Tcp.ts"
import { sumOf } from "../base/std/collections.ts"
import { errorMessage } from "../base/std/errors.ts"
import { invariant } from "../base/std/invariant.ts"
import { clusterListensOn, isOnNetwork } from "../config/nodeAddresses.ts"
import type { Settings } from "../config/Settings.ts"
import { storeOfWorker, workerDirectory, workerSettings } from "../config/workerSettings.ts"
import { type ClusteredNode, describeHeld, type HeldState } from "../manage/cluster/ClusteredNode.ts"
import { noProgram } from "../manage/feature/HostProgram.ts"
import { logSink } from "../metrics/logSink.ts"
import { eachRecord } from "../store/eachRecord.ts"
import { type Engine, growingChanges, noChanges } from "../store/Engine.ts"
import { lossKind } from "../store/Loss.ts"
import { openEngine } from "../store/openEngine.ts"
import { memberStoreKind } from "../store/postgres/MemberStores.ts"
import { moveReplicas } from "../store/replication/ReplicaFiles.ts"
import {
  alertRecordKind,
  deadLetterKind,
  pluginStateKind,
  receiptArchiveKind,
  receiptKind,
  trafficKind,
  usageKind
} from "../store/StoredState.ts"
import { emptyStore } from "../store/transfer/emptyStore.ts"
import { awaitBatch } from "../store/whenCommitted.ts"
import { readStoredMember, storedMemberRecord } from "../store/workers/storedMember.ts"
import { Broker, BrokerStartFailed } from "./Broker.ts"

export interface StoreOwner {
  readonly worker: number
  /** The name under which other stores keep messages for this one. */
  readonly name: string
  /** The name that the settings give to this worker now. */
  readonly nextName: string
}

/**
 * The stores of a node that take part when its number of workers has changed. cli/workers/fitStoresToWorkers.ts chooses
 * them.
 */
export interface Regrouping {
  /** These stores give their content away, in this order. */
  readonly leaving: ReadonlyArray<StoreOwner>
  /** These stores get it. There is at least one. */
  readonly staying: ReadonlyArray<StoreOwner>
}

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
  const folderOf = (worker: number) => workerDirectory(settings.node.dataDir, worker)
  for (const { leftovers, owner } of results) {
    // The first worker always runs.
    if (owner.worker > 1) yield* moveReplicas(folderOf(owner.worker), folderOf(1))
    yield* Effect.scoped(Effect.flatMap(open(owner.worker), (engine) =>
      // The node goes on using its first store.
      owner.worker === 1 ? rename(engine, owner) : retire(engine, successor, leftovers)))
  }
}, Effect.scoped)

const rename = Effect.fnUntraced(function* (engine: Engine, { nextName }: StoreOwner) {
  const former = (yield* readStoredMember(engine)) ?? { name: nextName, epoch: 0, since: 0 }
  const records = [storedMemberRecord({ origin: former.name, ...former, name: nextName })]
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

const ownKinds = [
  deadLetterKind,
  pluginStateKind,
  lossKind,
  alertRecordKind,
  usageKind,
  trafficKind,
  receiptKind,
  receiptArchiveKind
]

/**
 * Copies the records that no cluster moves or replicates: refused results of former message rules, the state of plugins,
 * losses, and the alerts, usage, traffic and receipts that no member has taken. The successor keeps its own value of a
 * key. Returns how many other values are dropped for that.
 */
const copyOwnRecords = Effect.fnUntraced(function* (engine: Engine, successor: Engine) {
  const changes = growingChanges()
  let dropped = 0
  for (const kind of ownKinds) {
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

interface Member extends StoreOwner {
  readonly broker: Broker
  readonly node: ClusteredNode
  readonly stop: Effect.Effect<void>
}

const pollMillis = 20
/** A wait ends when nothing has advanced for this time. */
const timeoutMillis = 15_000

/**
 * Runs a broker without listeners on each store of a regrouping, all in this process and under their former names. They
 * form a cluster, also if the node is in none, and exchange the messages that they have kept for each other. Then some
 * of them leave, which moves their state, and all of them stop. Returns the leaving stores, each with the state that
 * has not moved.
 */
const handOverStores = Effect.fnUntraced(function* (settings: Settings, regrouping: Regrouping) {
  const start = (owners: ReadonlyArray<StoreOwner>) =>
    Effect.forEach(owners, (owner) => startMember(settingsOf(settings, regrouping, owner), owner), {
      concurrency: "unbounded"
    })
  const [staying, leaving] = yield* Effect.all([start(regrouping.staying), start(regrouping.leaving)], {
    concurrency: "unbounded"
  })
  return yield* Effect.raceFirst(exchange(settings, staying, leaving), whenStoreFails([...staying, ...leaving]))
}, Effect.scoped)

/** Otherwise each session would wait for its own time-out, and the node would stay down for hours. */
const whenStoreFails = Effect.fnUntraced(function* (all: ReadonlyArray<Member>) {
  while (true) {
    for (const { broker: { services: { journal: { failing } } } } of all) {
      if (failing === null) continue
      const message = `the stores of former workers cannot be taken over: ${failing.message}`
      return yield* new BrokerStartFailed({ message, exitCode: 74 })
    }
    yield* Effect.sleep(pollMillis)
  }
})

const exchange = Effect.fnUntraced(function* (
  settings: Settings,
  staying: ReadonlyArray<Member>,
  leaving: ReadonlyArray<Member>
) {
  const all = [...staying, ...leaving]
  if (!(yield* untilNone(() => unfinishedPairs(all), timeoutMillis))) {
    return yield* new BrokerStartFailed({
      message: "the stores of former workers cannot be taken over: their members do not reach each other, see the log",
      exitCode: 69
    })
  }
  const results = []
  for (const member of leaving) {
    // The first store stays in use, and keeps its curves.
    const first = all.find(({ worker }) => worker === 1)
    if (first !== undefined && member !== first) yield* moveCurves(member.broker, first.broker)
    const notTo = member.node.membership.present.filter((name) => !staying.some((one) => one.name === name))
    // The node has to start in any case. A store that is not empty stays for the next start.
    results.push({ member, leftovers: yield* member.node.leave(notTo, { force: true }) })
    for (const { broker } of all) broker.services.journal.deleteRecord(memberStoreKind, member.name)
  }
  // Without other nodes, no message for a former name is left now. So the workers can forget these names.
  const renamed = isOnNetwork(settings) ? [] : staying.filter(({ name, nextName }) => name !== nextName)
  yield* forgetNames(staying, renamed, leaving)
  yield* Effect.forEach(all, ({ stop }) => stop, { concurrency: "unbounded", discard: true })
  return results.map(({ leftovers, member: { name, nextName, node, worker } }) => ({
    owner: { name, nextName, worker },
    leftovers: leftovers.length > 0 ? leftovers : node.leaving.held({ notTo: [] })
  }))
})

/** The former worker deletes its curves first, so a kill cannot make them count twice. */
const moveCurves = Effect.fnUntraced(function* (from: Broker, to: Broker) {
  to.recorders.curves.takeOver(from.recorders.curves)
  for (const broker of [from, to]) {
    const { journal } = broker.services
    broker.recorders.curves.save()
    // `whenStoreFails` reports a failure.
    yield* Effect.ignore(awaitBatch(journal, journal.barrier()))
  }
})

const startMember = Effect.fnUntraced(function* (settings: Settings, owner: StoreOwner) {
  yield* Effect.try({
    try: () => createDataFolder(settings.node.dataDir),
    catch: (error) => new BrokerStartFailed({ message: errorMessage(error), exitCode: 74 })
  })
  const program = { ...noProgram, isRegrouping: true }
  const broker = yield* Effect.annotateLogs(Broker.start(settings, undefined, { program }), { worker: owner.worker })
  const stop = yield* Effect.cached(broker.shutdown)
  yield* Effect.addFinalizer(() => stop)
  invariant(broker.clusteredNode !== undefined, "a worker is in a cluster")
  return { ...owner, broker, node: broker.clusteredNode, stop }
})

/** A former worker opens its links itself, because its port may have another use by now. */
const settingsOf = (settings: Settings, { staying }: Regrouping, { name, worker }: StoreOwner): Settings => {
  const workers = Math.max(...staying.map((one) => one.worker))
  const own = workerSettings({ ...settings, node: { ...settings.node, worker, workers } })
  const { host } = clusterListensOn(own.cluster)
  const listen = unixPath(host) === undefined ? hostPort(host, 0) : `unix:${join(own.node.dataDir, "cluster.sock")}`
  return {
    ...own,
    // All members share the memory of this process, and nothing has to wait for clients or a load balancer.
    node: { ...own.node, name, workers: 1, shutdownDelayMillis: 0 },
    admin: worker === 1 ? own.admin : { ...own.admin, socket: "" },
    sys: { ...own.sys, intervalMillis: 0 },
    listeners: own.listeners.map((listener) => ({ ...listener, enabled: false })),
    cluster: { ...own.cluster, drainTimeoutMillis: 0, ...(worker > workers && { listen, advertise: "" }) }
  }
}

/** Counts the missing links between these members, and the messages that they still owe each other. */
const unfinishedPairs = (all: ReadonlyArray<Member>): number =>
  sumOf(
    all,
    (one) =>
      sumOf(all, ({ name }) =>
        name === one.name
          ? 0
          : Number(!one.node.links.peers.has(name)) + one.node.routes.forwarder.pendingFor(name).messages)
  )

/** The renamed members leave and keep their sessions. Otherwise the next start would wait for their former names. */
const forgetNames = Effect.fnUntraced(function* (
  staying: ReadonlyArray<Member>,
  renamed: ReadonlyArray<Member>,
  left: ReadonlyArray<Member>
) {
  const countPairs = (holds: (node: ClusteredNode, name: string) => boolean) => () =>
    sumOf(
      staying,
      (one) => sumOf([...left, ...renamed], ({ name }) => Number(name !== one.name && holds(one.node, name)))
    )
  for (const { node } of staying) node.lifecycle.isStopping = true
  for (const { node } of renamed) node.cluster.post(() => node.membership.leave())
  yield* untilNone(countPairs(({ membership }, name) => membership.status(name) !== undefined), timeoutMillis)
  for (const { node } of renamed) node.cluster.post(() => node.links.withdraw("this worker gets another name"))
  yield* untilNone(countPairs(({ links }, name) => links.peers.has(name)), timeoutMillis)
})
