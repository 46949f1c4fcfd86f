// A copy of a dead member's SQLite store on this machine, and what it says about itself.
import { Effect } from "effect"
import { provenanceOf } from "../../../cluster/membership/Provenance.ts"
import { isOfClient } from "../../../config/sessionIds.ts"
import type { Recoverable } from "../../../manage/cluster/Recoverable.ts"
import { eachSession } from "../../../store/eachRecord.ts"
import { type OpenEngine, type ReadableStore, type StoreFailure, storeFailure } from "../../../store/Engine.ts"
import { readReplication } from "../../../store/replication/records.ts"
import { provenanceKind, readOtherMembers, readStoredMember, storeIdOf } from "../../../store/workers/storedMember.ts"

export interface StoreCopy {
  /** As in `Adoption`. */
  readonly copy: string
  readonly directory?: string
  /** Undefined if only the starts of the member can show whether the copy is behind. */
  readonly currency?: Recoverable["currency"]
  /** It changes nothing. */
  readonly read: <A>(use: (store: ReadableStore) => Effect.Effect<A, StoreFailure>) => Effect.Effect<A, StoreFailure>
  /** Runs when all members have agreed, before the record of the adoption is made. */
  readonly claim: (store: string) => Effect.Effect<void, StoreFailure>
  readonly open: OpenEngine
}

export type Contents = Effect.Success<ReturnType<typeof readContents>>

export const readContents = Effect.fnUntraced(function* (store: ReadableStore) {
  const stored = yield* readStoredMember(store)
  if (stored === undefined || stored.since === "restored") {
    const why = stored === undefined ? "it was never in a cluster" : "it is a restored backup; start a node with it"
    return yield* Effect.fail(storeFailure("other", `${store.description}: ${why}`))
  }
  const [provenance] = yield* store.readRecords(provenanceKind, "", 1)
  const { committedAt, position } = yield* readReplication(store)
  let [sessions, queued] = [0, 0]
  yield* eachSession(store, ({ pending, row }) => {
    sessions += Number(isOfClient(row.clientId))
    queued += pending
  })
  return {
    member: stored.name,
    store: storeIdOf(stored),
    since: stored.since,
    epoch: stored.epoch,
    commit: position.commit,
    marks: (provenance && provenanceOf(provenance.value))?.marks ?? [],
    otherMembers: yield* readOtherMembers(store),
    counts: { sessions, queued_messages: queued, last_commit: Math.max(committedAt, store.highest.committedAt) }
  }
})
