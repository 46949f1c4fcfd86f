// Runs a broker without listeners on each store of a regrouping, all in this process and under their former names. They
// form a cluster, also if the node is in none, and exchange the messages that they have kept for each other. Then some
// of them leave, which moves their state, and all of them stop.
import { Effect } from "effect"
import { join } from "node:path"
import { clusterListensOn } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { isOnNetwork, workerSettings } from "../../config/workerSettings.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import { untilNone } from "../../otp/until.ts"
import { createDataFolder } from "../../platform/dataFiles.ts"
import { hostPort, unixPath } from "../../platform/Tcp.ts"
import { sumOf } from "../../std/collections.ts"
import { errorMessage } from "../../std/errors.ts"
import { invariant } from "../../std/invariant.ts"
import { memberStoreKind } from "../../store/postgres/MemberStores.ts"
import { Broker, BrokerStartFailed } from "../Broker.ts"
import type { Regrouping, StoreOwner } from "./Regrouping.ts"

interface Member extends StoreOwner {
  readonly broker: Broker
  readonly node: ClusteredNode
  readonly stop: Effect.Effect<void>
}

const pollMillis = 20
/** A wait ends when nothing has advanced for this time. */
const patienceMillis = 15_000

/** Returns the leaving stores, each with the state that has not moved. */
export const handOverStores = Effect.fnUntraced(function* (settings: Settings, regrouping: Regrouping) {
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
  if (!(yield* untilNone(() => unfinishedPairs(all), patienceMillis))) {
    return yield* new BrokerStartFailed({
      message: "the stores of former workers cannot be taken over: their members do not reach each other, see the log",
      exitCode: 69
    })
  }
  const results = []
  for (const member of leaving) {
    const notTo = member.node.membership.present.filter((name) => !staying.some((one) => one.name === name))
    // The node has to start in any case. A store that is not empty stays for the next start.
    results.push({ member, leftovers: yield* member.node.leave(notTo, { force: true }) })
    for (const { broker } of all) broker.services.journal.deleteRecord(memberStoreKind, member.name)
  }
  // Without other nodes, no message for a former name is left now. So the workers can forget these names.
  const renamed = isOnNetwork(settings.cluster) ? [] : staying.filter(({ name, nextName }) => name !== nextName)
  yield* forgetNames(staying, renamed, leaving)
  yield* Effect.forEach(all, ({ stop }) => stop, { concurrency: "unbounded", discard: true })
  return results.map(({ leftovers, member: { name, nextName, node, worker } }) => ({
    owner: { name, nextName, worker },
    leftovers: leftovers.length > 0 ? leftovers : node.leaving.held({ notTo: [] })
  }))
})

const startMember = Effect.fnUntraced(function* (settings: Settings, owner: StoreOwner) {
  yield* Effect.try({
    try: () => createDataFolder(settings.node.dataDir),
    catch: (error) => new BrokerStartFailed({ message: errorMessage(error), exitCode: 74 })
  })
  const broker = yield* Effect.annotateLogs(Broker.start(settings), { worker: owner.worker })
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
          : Number(!one.node.links.peers.has(name)) + one.node.routes.forwarder.owedTo(name).messages)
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
  yield* untilNone(countPairs(({ membership }, name) => membership.status(name) !== undefined), patienceMillis)
  for (const { node } of renamed) node.cluster.post(() => node.links.withdraw("this worker gets another name"))
  yield* untilNone(countPairs(({ links }, name) => links.peers.has(name)), patienceMillis)
})
