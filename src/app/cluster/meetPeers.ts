// Runs before the listeners open. A node without the routes of its peers would acknowledge messages that reach none of
// their subscribers. The waits are bounded, so a node without peers still serves its clients.
import { Effect } from "effect"
import { until, untilNone } from "../../base/otp/until.ts"
import { clusterTrouble } from "../../cluster/alerts.ts"
import { Refusal } from "../../cluster/links/handshake.ts"
import type { Settings } from "../../config/Settings.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { OnMigration } from "../store/OnMigration.ts"

/** A running peer has its link within this time, in ms. */
const dialMillis = 1_000
/** After a power failure, a peer keeps the link of this node's last start for some seconds. In ms. */
const formerLinkMillis = 10_000
/** The routes of a large fleet need some seconds. In ms. */
const routesMillis = 10_000
const extensionMillis = 5_000
const replicaMillis = 1_000

export const meetPeers = Effect.fnUntraced(function* (node: ClusteredNode, settings: Settings, log: EventLog) {
  const { discovery } = settings.cluster
  const { links: { dialer, peers, self }, routes: { routes } } = node
  const hasTriedAll = () => {
    const seeds = [...dialer.targets].filter(({ isMember }) => !isMember)
    return (seeds.length > 0 || discovery === "") &&
      seeds.every(({ failures, name = "" }) => failures > 0 || name === self.name || peers.has(name))
  }
  // A new worker gives its first attempts up, until another worker has told it which cluster it belongs to.
  if (settings.node.worker > 1) {
    for (const target of dialer.targets) if (!target.isMember && target.failures === 0) target.nextAt = 0
  }
  yield* Effect.timeoutOption(until(hasTriedAll), dialMillis)
  const isRefused = () =>
    [...dialer.targets].some(({ name = "", refusal }) => refusal === Refusal.Name && !peers.has(name))
  if (isRefused()) yield* Effect.timeoutOption(until(() => !isRefused()), formerLinkMillis)
  const extendStart = Effect.forever(Effect.delay(Effect.sync(yield* OnMigration), extensionMillis))
  yield* Effect.raceAllFirst([until(() => node.gate.closedBecause === undefined), node.whenExpelled, extendStart])
  const unknown = () => [...peers.keys()].filter((name) => !routes.knows(name))
  const awaitRoutes = () => untilNone(() => unknown().length, routesMillis)
  const hadAll = yield* awaitRoutes()
  // The replica of a small store is made in a moment. The first acknowledgements then have two copies too.
  yield* Effect.timeoutOption(until(() => node.storeReplicas?.isPending !== true), replicaMillis)
  // A peer may have linked meanwhile.
  if (hadAll) yield* awaitRoutes()
  for (const name of unknown()) {
    routes.expect(name)
    log.warning(
      "cluster: the routes of a node are late, so it gets all messages, but its shared groups may miss some",
      {
        node: name
      },
      clusterTrouble
    )
  }
})
