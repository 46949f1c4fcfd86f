// A stand-in is a second broker in this process, with the name and the store of a dead member and without listeners.
// The cluster sees it as the returned member. It gets the messages that waited for the dead member, and sends the
// messages in that member's outboxes. Then it moves its sessions to the other members and leaves the cluster.
// Invariant: data leaves the adopted store only when another member has it. So a broken adoption can be repeated.
import { Effect } from "effect"
import { createHash } from "node:crypto"
import { join, resolve } from "node:path"
import type { Membership } from "../../../cluster/membership/Membership.ts"
import { clusterListensOn } from "../../../config/nodeAddresses.ts"
import type { Settings } from "../../../config/Settings.ts"
import { hostPort, unixPath } from "../../../platform/Tcp.ts"
import { type Engine, type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { Broker } from "../../Broker.ts"
import { AdoptedAt } from "../../store/StoredClock.ts"
import { RunsBridges } from "../bridgesOfCluster.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { nextEpoch } from "../nextEpoch.ts"
import { standInFolder } from "./standInFolder.ts"

export interface StandInOptions {
  /** The broker of this process, and the members that it knows. */
  readonly host: Broker
  readonly members: Membership
  /** The dead member, its store, and the epoch of its last start. */
  readonly name: string
  readonly engine: Engine
  readonly replacedEpoch: number
}

const checkMillis = 100

export const until = (holds: () => boolean): Effect.Effect<void> =>
  Effect.whileLoop({ while: () => !holds(), body: () => Effect.sleep(checkMillis), step: () => {} })

export class StandIn {
  readonly broker: Broker
  readonly node: ClusteredNode

  private constructor(broker: Broker, node: ClusteredNode) {
    this.broker = broker
    this.node = node
  }

  static readonly start = Effect.fnUntraced(function* (options: StandInOptions) {
    const { engine, name, replacedEpoch } = options
    const settings = settingsOfStandIn(options)
    yield* standInFolder(settings.node.dataDir)
    // The clock of the dead member may have been ahead of this one.
    yield* nextEpoch(settings.node.dataDir, replacedEpoch)
    const broker = yield* Broker.start(settings, Effect.succeed(engine)).pipe(
      Effect.provideService(RunsBridges, false),
      Effect.provideService(AdoptedAt, options.host.clusteredNode?.clocks.timeOf(name, replacedEpoch) ?? 0),
      Effect.annotateLogs({ stand_in_for: name })
    )
    const { clusteredNode } = broker
    if (clusteredNode === undefined) return yield* Effect.die(new Error("a stand-in is in a cluster"))
    clusteredNode.introductions.change({ replacedEpoch })
    return new StandIn(broker, clusteredNode)
  })

  get whenCrashed(): Effect.Effect<never, StoreFailure> {
    return Effect.mapError(this.broker.run, () => storeFailure("other", "the stand-in has crashed"))
  }

  /** They leave too, so they get no sessions. */
  get otherStandIns(): ReadonlyArray<string> {
    return [...this.node.introductions.details].filter(([, one]) => one.replacedEpoch !== 0).map(([name]) => name)
  }

  hasMet(member: string): boolean {
    return this.node.links.peers.has(member) && this.node.introductions.details.has(member)
  }

  owes(member: string): boolean {
    return this.node.routes.forwarder.owedTo(member).messages > 0
  }

  get owesSinks(): boolean {
    return (this.broker.messageRules.current?.list() ?? []).some(({ stored }) => stored > 0)
  }
}

/** The stand-in opens its links itself, so no firewall has to know its port. */
const settingsOfStandIn = ({ host, members, name }: StandInOptions): Settings => {
  const settings = host.currentSettings
  // The name is short, because the path of a Unix socket has at most 107 bytes.
  const dataDir = join(settings.node.dataDir, `stand-in-${createHash("sha256").update(name).digest("hex").slice(0, 8)}`)
  const own = clusterListensOn(settings.cluster).host
  return {
    ...settings,
    node: { ...settings.node, name, dataDir, worker: 0, shutdownDelayMillis: 0 },
    admin: { ...settings.admin, socket: "" },
    http: { ...settings.http, enabled: false },
    http_listeners: [],
    listeners: settings.listeners.map((listener) => ({ ...listener, enabled: false })),
    // The files of sinks must outlive the data directory of the stand-in.
    sinks: settings.sinks.map((sink) =>
      sink.type === "file" && sink.path !== "" ? { ...sink, path: resolve(settings.node.dataDir, sink.path) } : sink
    ),
    cluster: {
      ...settings.cluster,
      listen: unixPath(own) === undefined ? hostPort(own, 0) : `unix:${join(dataDir, "cluster.sock")}`,
      advertise: "",
      discovery: "",
      peers: members.present.flatMap((member) => members.table.get(member)?.address ?? [])
    }
  }
}
