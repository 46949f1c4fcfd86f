// Reads the cluster's version from the store, and connects it to all that this node knows about its members.
import { Context, Effect } from "effect"
import { type Versions, versionsSpoken } from "../../cluster/links/handshake.ts"
import { ClusterVersion, type StoredVersion, versionCodec } from "../../cluster/membership/ClusterVersion.ts"
import type { Settings } from "../../config/Settings.ts"
import { isInMinority, type PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { openVacancies, vacancyKind } from "../../manage/cluster/Vacancy.ts"
import type { StoreFailure } from "../../store/Engine.ts"
import type { NodeRecords } from "../../store/ReplicatedRecords.ts"
import type { HeldLease } from "../../store/shared/HeldLease.ts"
import { loader, recordState } from "../../store/StoredState.ts"
import { whenCommitted } from "../../store/whenCommitted.ts"
import { readOtherNodes, versionKind } from "../../store/workers/storedMember.ts"
import type { DurableStore } from "../store/openStore.ts"
import type { ClusterRoutesNeeds } from "./makeClusterRoutes.ts"
import type { DataAtStart } from "./readOwnData.ts"

/** Tests start nodes that speak only a lower version. */
export const SpokenVersions = Context.Reference<Versions>("emqttd/SpokenVersions", {
  defaultValue: () => versionsSpoken
})

/** `data` is undefined if the cluster consists of the workers of one node. */
export const readStoredVersion = Effect.fnUntraced(function* (
  { cluster }: Settings,
  store: DurableStore,
  data: DataAtStart | undefined
): Effect.fn.Return<StoredVersion, StoreFailure> {
  const first = { version: (yield* SpokenVersions).lowest, spoken: [] }
  // A version in this store is that of its own workers, or of a cluster whose records it has given up.
  if (data?.isJoining === true) return { ...first, isNew: true }
  const stored: Array<StoredVersion> = []
  yield* recordState(store, { [versionKind]: loader(versionCodec.decode, (one) => stored.push(one)) }).restore
  if (stored[0] !== undefined) return stored[0]
  const isEmptySeeker = data?.isEmpty === true && (cluster.peers.length > 0 || cluster.discovery !== "")
  return {
    ...first,
    isNew: isEmptySeeker && (store.engine === undefined || (yield* readOtherNodes(store.engine)).length === 0)
  }
})

export interface VersionNeeds extends ClusterRoutesNeeds {
  readonly storedVersion: StoredVersion
  readonly records: NodeRecords
  readonly isRecovery: boolean
}

export const makeClusterVersion = (
  { isRecovery, journal, log, records, scheduler, settings, storedVersion }: VersionNeeds,
  { cluster, lifecycle, links, membership }: Pick<PreparedNode, "cluster" | "lifecycle" | "links" | "membership">,
  lease: HeldLease | undefined,
  routes: () => PreparedNode["routes"]
): ClusterVersion => {
  const { machines, self, table } = membership
  const members = (): ReadonlyArray<string> => {
    const known = [...table.members.keys(), ...routes().others(), ...lease?.watch.members.map(({ name }) => name) ?? []]
    return [
      ...known.filter((name) => table.get(name)?.status !== "left"),
      ...links.peers.keys(),
      ...machines.workers,
      // An adopted member has left, but its node is expected back.
      ...openVacancies(records.of(vacancyKind)).map(({ name }) => name)
    ].filter((name) => name !== self)
  }
  let firstTickAt = Infinity
  const expectsOthers = (): boolean => {
    firstTickAt = Math.min(firstTickAt, scheduler.now)
    const met = new Set([self, ...members()])
    // The members of a running cluster may have this node as their peer. They call within their back-off.
    return scheduler.now < firstTickAt + 1.5 * settings.cluster.maxBackoffMillis ||
      [...met].every((name) => machines.areSame(name, self)) ||
      [...links.dialer.targets].some(({ name = "" }) => !met.has(name))
  }
  const post = (task: () => void) => void cluster.post(task)
  return new ClusterVersion({
    bus: links,
    versions: links.identity.versions,
    stored: storedVersion,
    store: (value, done) => {
      const batch = journal.putRecord(versionKind, "version", versionCodec.encode(value))
      if (done !== undefined) whenCommitted(journal, batch, () => cluster.post(done) || done())
    },
    post,
    now: () => scheduler.now,
    log,
    maxMembers: settings.cluster.maxMembers,
    members,
    present: () => membership.present,
    isActive: () => lifecycle.state === "member" && !lifecycle.isStopping,
    hasMajority: () => !isInMinority({ membership, routes: routes() }),
    expectsOthers,
    isRecovery
  })
}
