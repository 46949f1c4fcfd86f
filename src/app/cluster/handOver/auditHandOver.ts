// Moves the audit log of a node that leaves to another member. It never keeps a node from leaving, because the log has
// the same lines.
import { Effect } from "effect"
import { clusterTrouble } from "../../../cluster/alerts.ts"
import { requestKind } from "../../../cluster/requests/RequestKind.ts"
import type { RestoredNode } from "../../../manage/cluster/ClusteredNode.ts"
import { giveToFirst } from "../../../manage/cluster/giveToFirst.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { KeyedEntries } from "../../../manage/support/AuditLog.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"

/** The response comes when the entries are on disk. */
const auditEntries = requestKind<KeyedEntries, boolean>("audit entries")

/** Call this before the first link is up. */
export const auditHandOver = (
  { requests }: RestoredNode,
  started: () => Parts<"auditLog" | "services"> | undefined
) => {
  requests.serve(auditEntries, (entries) => {
    const broker = started()
    if (broker === undefined) throw new Error("the node is starting")
    const { journal } = broker.services
    return Effect.runPromise(
      broker.auditLog.put(entries).pipe(
        Effect.andThen(() => awaitBatch(journal, journal.barrier())),
        Effect.as(true)
      )
    )
  })
  return (receivers: ReadonlyArray<string>): Effect.Effect<void> =>
    Effect.suspend(() => {
      const broker = started()
      if (broker === undefined) return Effect.void
      const warn = (reason: string) =>
        broker.services.log.warning("cluster: audit log not handed over", { reason }, clusterTrouble)
      return Effect.gen(function* () {
        const audit = broker.auditLog
        const entries = yield* audit.list()
        if (entries.length === 0) return
        yield* giveToFirst(receivers, (peer) => requests.ask(auditEntries, peer, entries))
        audit.remove(entries.map(([key]) => key))
      }).pipe(Effect.catch(({ message }) => Effect.sync(() => warn(message))))
    })
}
