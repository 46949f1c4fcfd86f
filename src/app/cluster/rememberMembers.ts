// Keeps the members in the store, so that a restart forgets none, and asks each new peer for the absent ones. It also
// keeps those that have left, because a node that was away at that time still has them in its store.
import { Effect, Schema } from "effect"
import { hasStore } from "../../config/uniformSettings.ts"
import type { MemberRecord } from "../../cluster/membership/Membership.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import { type RecordSource, recordState } from "../../store/StoredState.ts"
import { memberEntryKind } from "../../store/workers/storedMember.ts"

const StoredEntry = Schema.Struct({
  epoch: Schema.Natural,
  incarnation: Schema.Natural,
  status: Schema.Literals(["alive", "dead", "left"]),
  address: Schema.String,
  /** When the member has died or left, in ms since 1970. 0 for a living one. */
  since: Schema.Finite,
  hasStopped: Schema.Boolean,
  hasStore: Schema.Boolean
})

const codec = jsonCodec(StoredEntry)

const absentMembers = requestKind<void, ReadonlyArray<MemberRecord>>("absent members", { limitMillis: Infinity })

/** Call this when the routes are restored, and before the first link is up. A recovery broker has no use for it. */
export const rememberMembers = Effect.fnUntraced(function* (
  node: PreparedNode,
  services: Parts<"journal" | "scheduler">,
  store: RecordSource
) {
  const { cluster, introductions, membership, requests, routes } = node
  const { clock } = services.scheduler
  yield* recordState(store, {
    [memberEntryKind]: ({ key: name, value }) => {
      const stored = codec.decode(name, value)
      if (stored === undefined) return false
      const ageSeconds = Math.max(0, Math.floor((clock.now() - clock.fromSystemTime(stored.since)) / 1000))
      membership.remember({ ...stored, name, ageSeconds })
      return true
    }
  }).restore
  membership.onRecord.listen(storeEntry(node, services))
  for (const name of [...routes.others(), ...routes.forwarder.awaitedPeers]) {
    // A crash has interrupted the removal, unless the database names the member again.
    if (membership.table.get(name)?.status !== "left") membership.rememberName(name)
    else if (!routes.others().has(name)) routes.forwarder.memberChanged(name, "left")
  }
  introductions.listen({ onDetails: (name, { settings }) => membership.setHasStore(name, hasStore(settings)) })

  requests.serveAtOnce(absentMembers, (_, respond) => respond(membership.absentRecords))
  const ask = (peer: string) =>
    requests.send(absentMembers, peer, undefined, (result) => {
      // A broken link asks again when it is back.
      for (const record of "response" in result ? result.response : []) {
        if (membership.remember(record)) routes.members.expectMember(record.name)
      }
    })
  cluster.add({ linkUp: ({ name }) => ask(name) })
})

const storeEntry = ({ membership }: PreparedNode, { journal, scheduler }: Parts<"journal" | "scheduler">) => {
  // A suspicion changes nothing in the store.
  const written = new Map<string, string>()
  return (name: string): void => {
    const [member, record] = [membership.member(name), membership.recordOf(name)]
    if (member === undefined || record === undefined) {
      written.delete(name)
      return void journal.deleteRecordLazily(memberEntryKind, name)
    }
    const { address, epoch, hasStopped, hasStore, incarnation } = record
    const status = record.status === "suspect" ? "alive" : record.status
    const since = status === "alive" ? 0 : scheduler.clock.toSystemTime(member.since)
    const entry: typeof StoredEntry.Type = { epoch, incarnation, status, address, since, hasStopped, hasStore }
    const text = JSON.stringify(entry)
    if (written.get(name) !== text) journal.putRecordLazily(memberEntryKind, name, Buffer.from(text))
    written.set(name, text)
  }
}
