// Gives the outboxes their share of the store, and reads their pages back (cluster/forward/Overflow.ts).
import { Effect, FiberSet, Schedule, type Scope } from "effect"
import { until } from "../../base/otp/until.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import type { OutboxDisk } from "../../cluster/forward/Forwarder.ts"
import { outboxKey, outboxKind } from "../../cluster/forward/outboxRecords.ts"
import type { StoredPage } from "../../cluster/forward/Overflow.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import { storeTrouble } from "../../store/alerts.ts"
import type { Engine, RecordRow } from "../../store/Engine.ts"
import type { Losses } from "../../store/Losses.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"

/** The broker does not know the space of a database server. */
const maxBytes = 64 * 1024 ** 3

export const outboxDisk = Effect.fnUntraced(function* (
  engine: Engine,
  losses: Losses,
  { cluster }: Pick<PreparedNode, "cluster">,
  { budget, journal, log, settings }: Pick<SessionServices, "budget" | "journal" | "log" | "settings">
): Effect.fn.Return<OutboxDisk, never, Scope.Scope> {
  const fork = yield* FiberSet.makeRuntime<never, void, never>()
  const rowsOf = Effect.fnUntraced(function* (peer: string, { batch, first, last, rows }: StoredPage) {
    yield* awaitBatch(journal, batch)
    const found: Array<RecordRow> = []
    const end = outboxKey(peer, last)
    // Damaged rows are missing in a response.
    for (let after = outboxKey(peer, { ...first, sequence: first.sequence - 1 }); after < end;) {
      const page = yield* engine.readRecords(outboxKind, after, rows > found.length ? rows - found.length : rows)
      const own = page.filter(({ key }) => key.startsWith(`${peer} `) && key <= end)
      found.push(...own)
      after = own.length < page.length ? end : own.at(-1)?.key ?? end
    }
    return found
  })
  return {
    // A share is unknown while the disk has been full since the start.
    shareBytes: () => Math.min(budget.shareBytes, budget.limitBytes, maxBytes),
    onUndecodable: (row) => void losses.reportUndecodable(row),
    read: (peer, page, done) =>
      void fork(
        rowsOf(peer, page).pipe(
          Effect.tapError(({ message: reason }) =>
            Effect.sync(() =>
              log.warning("store: an outbox cannot be read, trying again", { node: peer, reason }, storeTrouble)
            )
          ),
          Effect.retry(Schedule.spaced(settings.store.retryIntervalMillis)),
          Effect.flatMap((rows) => until(() => cluster.post(() => done(rows)))),
          Effect.orDie
        )
      )
  }
})
