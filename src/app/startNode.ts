// Starts the broker of a process, and the parts that watch over it: the watchdog, and in a cluster the comparison of
// settings and the adoption of dead members. The CLI uses this. Recovery brokers and most tests start only a `Broker`.
import { Effect } from "effect"
import type { LoadedSettings } from "../config/loadSettings.ts"
import { AdoptsStores } from "../manage/cluster/ClusteredNode.ts"
import { leaseOf } from "../store/shared/HeldLease.ts"
import { Broker, type StartOptions } from "./Broker.ts"
import { startWatchdog } from "./watchdog/startWatchdog.ts"

export const startNode = Effect.fnUntraced(
  function* (loaded: LoadedSettings, options: StartOptions) {
    const { settings } = loaded
    const broker = yield* Effect.provideService(Broker.start(loaded, undefined, options), AdoptsStores, true)
    yield* startWatchdog(broker.services)
    const { clusteredNode, engine } = broker
    if (clusteredNode === undefined) return broker
    clusteredNode.shareSettings(broker.currentSettings)
    if (settings.node.worker <= 1 && clusteredNode.links.secrets.length > 0) {
      const { serveInvitations } = yield* Effect.promise(() => import("./cluster/invitations/serveInvitations.ts"))
      // The workers of a node that has left still form a cluster, on socket files.
      yield* serveInvitations(
        broker,
        clusteredNode,
        settings.cluster.listen.startsWith("unix:") ? undefined : loaded.membership?.kept
      )
    }
    const { StoreAdopter } = yield* Effect.promise(() => import("./cluster/adoption/StoreAdopter.ts"))
    yield* StoreAdopter.start(broker, clusteredNode)
    if (engine === undefined || settings.store.engine !== "postgres") return broker
    const lease = leaseOf(engine)
    const [{ adoptMembers }, { gossipedStores }, { leasedStores }] = yield* Effect.promise(() =>
      Promise.all([
        import("./cluster/adoption/adoptMembers.ts"),
        import("./cluster/adoption/gossipedStores.ts"),
        import("./cluster/adoption/leasedStores.ts")
      ])
    )
    if (lease !== undefined) yield* Effect.forkScoped(adoptMembers(broker, clusteredNode, leasedStores(lease)))
    yield* Effect.forkScoped(adoptMembers(broker, clusteredNode, gossipedStores(engine)))
    return broker
  }
)
