// The hand-overs of the kinds of state that all nodes share. Replication moves them, so a hand-over only verifies that
// one receiver has committed each entry.
import { Effect } from "effect"
import { untilNone } from "../../../base/otp/until.ts"
import { sumOf } from "../../../base/std/collections.ts"
import type { SessionServices } from "../../../broker/session/SessionServices.ts"
import type { Peer } from "../../../cluster/Bus.ts"
import type { Replica } from "../../../cluster/replicas/Replica.ts"
import { bucketCount, type Timestamp, winsOver } from "../../../cluster/replicas/Timestamps.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { revisionKindName } from "../../../manage/config/stored/Revisions.ts"
import type { RecordKind } from "../../../store/RecordKind.ts"
import type { HandOver } from "../../../store/StoredState.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import { recordKinds } from "../../recordKinds.ts"
import type { StartedBroker } from "./Leaving.ts"

type AnyReplica = Pick<Replica<unknown>, "requestTimestamps" | "timestampListeners" | "timestamps">
type Entry = readonly [key: string, timestamp: Timestamp & { readonly deleted: boolean }]

interface Needs extends Pick<RestoredNode, "cluster" | "lifecycle" | "links" | "requests"> {
  readonly limitMillis: number
}

/** The response is true when all changes so far are committed, and false if the store fails. */
const commit = requestKind<undefined, boolean>("commit")
const bucketsAtOnce = 64

const isCovered = ([key, own]: Entry, timestamps: ReadonlyMap<string, Timestamp>): boolean => {
  const theirs = timestamps.get(key)
  return theirs === undefined ? own.deleted : !winsOver(own, theirs)
}

export const replicaHandOvers = (
  { cluster, lifecycle, links, records, requests, retained }: RestoredNode,
  { journal, settings: { cluster: { takeoverTimeoutMillis: limitMillis } } }: SessionServices,
  started: StartedBroker
) => {
  const committed = Effect.gen(function* () {
    // The other kinds may need the streams, bridges and limits of the stored settings.
    yield* started()?.nodeSettings.applyLatest() ?? Effect.void
    yield* awaitBatch(journal, journal.barrier())
  })
  requests.serve(commit, () => Effect.runPromise(Effect.isSuccess(committed)))

  const needs = { cluster, lifecycle, limitMillis, links, requests }
  const isSetting = (key: string) => key.startsWith(revisionKindName)
  return {
    retained: handOverOf(needs, retained, () => true),
    // A member may keep a revision that this node has deleted.
    settings: handOverOf(needs, records, ([key, { deleted }]) => isSetting(key) && !deleted),
    access: handOverOf(
      needs,
      records,
      ([key]) => !isSetting(key) && !expendable.some(({ name }) => key.startsWith(name))
    ),
    handOverOfRecords: ({ name }: Pick<RecordKind, "name">) =>
      handOverOf(needs, records, ([key]) => key.startsWith(name))
  }
}

const expendable = recordKinds.filter(({ isExpendable }) => isExpendable)

const handOverOf = (needs: Needs, replica: AnyReplica, selects: (entry: Entry) => boolean): HandOver => {
  const { lifecycle, links } = needs
  /** The last receiver, and the changes that it has committed. */
  let confirmed: { readonly by: Peer; readonly timestamps: WeakSet<Timestamp> } | undefined
  // After the confirmation, a change of another member is the concern of that member.
  const isHeld = (timestamp: Timestamp) =>
    confirmed === undefined || (timestamp.node === links.self.name && !confirmed.timestamps.has(timestamp))
  return {
    held: () => {
      if (lifecycle.state === "member") confirmed = undefined
      let count = 0
      for (let at = 0; at < bucketCount; at++) {
        for (const entry of replica.timestamps.bucket(at)) if (isHeld(entry[1]) && selects(entry)) count++
      }
      return count
    },
    move: Effect.fnUntraced(function* (receivers) {
      const former = confirmed
      confirmed = undefined
      for (const by of receivers().flatMap((name) => links.peers.get(name) ?? [])) {
        const timestamps = former?.by === by ? former.timestamps : new WeakSet<Timestamp>()
        const open = Array.from(
          { length: bucketCount },
          (_, at) => [...replica.timestamps.bucket(at)].filter((entry) => selects(entry) && !timestamps.has(entry[1]))
        )
        if (open.some(({ length }) => length > 0) && !(yield* verify(needs, replica, by.name, [...open]))) continue
        // The receiver may have restarted, or begun its own leave.
        if (links.peers.get(by.name) !== by || !receivers().includes(by.name)) continue
        for (const bucket of open) for (const [, timestamp] of bucket) timestamps.add(timestamp)
        confirmed = { by, timestamps }
        return
      }
      return yield* Effect.fail({ message: "no member confirms that it has stored all of them" })
    })
  }
}

/** Returns true when the peer has committed these entries. Its timestamps make the replica send what it lacks. */
const verify = Effect.fnUntraced(
  function* (
    { cluster, limitMillis, requests }: Needs,
    replica: AnyReplica,
    peer: string,
    buckets: Array<ReadonlyArray<Entry>>
  ) {
    const asked = new Set<number>()
    const listener = (from: string, bucket: number, timestamps: ReadonlyMap<string, Timestamp>) => {
      if (from !== peer) return
      buckets[bucket] = buckets[bucket]?.filter((entry) => !isCovered(entry, timestamps)) ?? []
      asked.delete(bucket)
    }
    const askAndCount = () => {
      if (asked.size === 0) {
        for (const [at, { length }] of buckets.entries()) if (length > 0 && asked.size < bucketsAtOnce) asked.add(at)
        if (asked.size > 0) cluster.post(() => replica.requestTimestamps(peer, asked))
      }
      return sumOf(buckets, ({ length }) => length)
    }
    replica.timestampListeners.add(listener)
    const hasAll = yield* untilNone(askAndCount, limitMillis, () => requests.isBehind(peer))
    replica.timestampListeners.delete(listener)
    if (!hasAll) return false
    const result = yield* Effect.promise(() => requests.ask(commit, peer, undefined, { limitMillis }))
    return "response" in result && result.response
  }
)
