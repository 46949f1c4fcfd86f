// Adopts the store of a dead member. A stand-in is a second broker in this process, with the name and the store of the
// dead member and without listeners. The cluster sees the stand-in as the returned member. The stand-in gets the
// messages that waited for the dead member, and sends the messages in that member's outboxes. Then it leaves the
// cluster, which moves its sessions to the other members.
// Invariant: data leaves the adopted store only when another member has it. So a broken adoption can be repeated.
import { Effect } from "effect"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import type { Membership } from "../../../cluster/membership/Membership.ts"
import { clusterListensOn } from "../../../config/nodeAddresses.ts"
import type { Settings } from "../../../config/Settings.ts"
import { schemaOf, withSchema } from "../../../config/storeUrl.ts"
import { createDataFolder } from "../../../platform/dataFiles.ts"
import { hostPort, unixPath } from "../../../platform/Tcp.ts"
import { storeFailure } from "../../../store/Engine.ts"
import { openPostgres, openPostgresReader } from "../../../store/postgres/PostgresEngine.ts"
import { Broker } from "../../Broker.ts"
import { logSink } from "../../makeFoundation.ts"
import { commitLastBatches } from "../../store/commitLastBatches.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { nextEpoch } from "../nextEpoch.ts"
import { type MemberStore, memberStoreKind, readMemberStores } from "./MemberStores.ts"

export interface Adoption {
  /** The broker of this process. */
  readonly host: Broker
  readonly members: Membership
  /** The dead member and its store. */
  readonly name: string
  readonly store: MemberStore
  /** The dead members that can be adopted. */
  readonly absent: () => ReadonlyArray<string>
}

const checkMillis = 100
/** How long a stand-in waits for other members and for sinks. The dead member cannot start again meanwhile. */
const patienceMillis = 60_000

const notAdopted = (reason: string) => Effect.fail(storeFailure("other", reason))

/** Succeeds if there is nothing left to adopt. */
export const runStandIn = Effect.fnUntraced(function* (adoption: Adoption) {
  const { host, name, store: { schema, storeMark } } = adoption
  const { log } = host.services
  const settings = settingsOfStandIn(adoption)
  const { ca, url } = settings.store

  const stored = (yield* Effect.scoped(Effect.flatMap(openPostgresReader(url, ca), readMemberStores))).get(name)
  if (stored?.storeMark !== storeMark || schema === schemaOf(host.currentSettings.store.url)) {
    return log.warning("cluster: member not adopted", {
      node: name,
      reason: "its store is in another database, or it was adopted before"
    })
  }
  const engine = yield* openPostgres({ url, ca, durability: "fsync", adopts: true, log: yield* logSink })
  log.warning("cluster: adopting the sessions of a dead member", { node: name, schema, limit: "cluster.adopt_after" })

  const { dataDir } = settings.node
  yield* Effect.acquireRelease(
    Effect.try({ try: () => createDataFolder(dataDir), catch: (error) => storeFailure("failing", String(error)) }),
    () => Effect.ignore(Effect.tryPromise(() => rm(dataDir, { recursive: true, force: true })))
  )
  // The clock of the dead member may have been ahead of this one.
  yield* nextEpoch(dataDir, Math.max(stored.epoch, adoption.store.epoch))
  const standIn = yield* Effect.annotateLogs(Broker.start(settings, Effect.succeed(engine)), { stand_in_for: name })
  const { clusteredNode } = standIn
  if (clusteredNode === undefined) return yield* Effect.die(new Error("a stand-in is in a cluster"))
  clusteredNode.introductions.change({ schema, storeMark, replacedEpoch: stored.epoch })

  const sessions = standIn.sessions.size
  const crashed = Effect.catch(standIn.run, () => notAdopted("the stand-in has crashed"))
  yield* Effect.raceFirst(handOver(adoption, standIn, clusteredNode), crashed)
  log.info("cluster: member adopted", { node: name, sessions })
}, Effect.scoped)

const handOver = Effect.fnUntraced(function* (
  { absent, members, name }: Adoption,
  standIn: Broker,
  clusteredNode: ClusteredNode
) {
  const { introductions, links, routes } = clusteredNode
  const others = () => members.present.filter((other) => other !== name)
  const hasMetAll = () => others().every((other) => links.peers.has(other) && introductions.details.has(other))
  const owesNothing = () =>
    others().every((other) => routes.forwarder.owedTo(other).messages === 0) &&
    (standIn.messageRules.current?.list() ?? []).every(({ stored }) => stored === 0)
  // Members that died together have messages for each other. So their stand-ins must meet, if they can.
  yield* until(() => absent().length === 0 && hasMetAll() && owesNothing())
  if (!hasMetAll()) return yield* notAdopted("the stand-in cannot reach all members")
  if (!owesNothing()) return yield* notAdopted("a member or a sink does not take the stored messages")

  const standIns = [...introductions.details].filter(([, one]) => one.replacedEpoch !== 0).map(([other]) => other)
  yield* clusteredNode.leave(standIns)
  standIn.services.journal.deleteRecord(memberStoreKind, name)
  yield* commitLastBatches(standIn.services)
})

const until = (holds: () => boolean): Effect.Effect<unknown> =>
  Effect.whileLoop({ while: () => !holds(), body: () => Effect.sleep(checkMillis), step: () => {} }).pipe(
    Effect.timeoutOption(patienceMillis)
  )

/** The stand-in opens its links itself, so no firewall has to know its port. */
const settingsOfStandIn = ({ host, members, name, store }: Adoption): Settings => {
  const settings = host.currentSettings
  const dataDir = join(settings.node.dataDir, `stand-in-${store.schema}`)
  const own = clusterListensOn(settings.cluster).host
  return {
    ...settings,
    node: { ...settings.node, name, dataDir, worker: 0 },
    admin: { socket: "" },
    http: { ...settings.http, enabled: false },
    http_listeners: [],
    listeners: settings.listeners.map((listener) => ({ ...listener, enabled: false })),
    store: { ...settings.store, url: withSchema(settings.store.url, store.schema) },
    cluster: {
      ...settings.cluster,
      listen: unixPath(own) === undefined ? hostPort(own, 0) : `unix:${join(dataDir, "cluster.sock")}`,
      advertise: "",
      discovery: "",
      peers: members.present.flatMap((member) => members.table.get(member)?.address ?? [])
    }
  }
}
