// Finds the largest owners of this node, in slices. It reads the sessions themselves, because the ledger has their owners
// only under a quota or at a limit.
import type { Work } from "../../base/otp/inSlices.ts"
import { increment } from "../../base/std/collections.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { sessionResources } from "../../broker/session/SessionTallies.ts"
import { type Owner, shownOwner } from "../../metrics/ledger/Owner.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { withinLimit } from "../pages.ts"
import type { Handlers } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"
import { atMost, makePage } from "../server/pageResponse.ts"
import { type Amount, amountNames, noAmounts } from "./amounts.ts"
import { maxQueueOwners, type Owners, type OwnersApi, type QueueOwners } from "./api.ts"

export const handlers: Handlers<typeof OwnersApi, Parts<"scheduler" | "services" | "sessions">> = (node) => ({
  list: ({ query: { limit, owner, sort = "sessions" } }) =>
    runInSlices(node, () => largestOwners(node, sort, withinLimit(limit), owner)),
  queued: () => runInSlices(node, () => largestQueueOwners(node))
})

/** The overview repeats this request, so it reads only the ledger and no session. */
function* largestQueueOwners({ services: { ledger } }: Parts<"services">): Work<QueueOwners> {
  const { byOwner } = ledger.held.queued_bytes
  const { rows } = yield* makePage({ limit: maxQueueOwners }, {
    entries: atMost(byOwner.size, byOwner),
    nameOf: ([owner]) => owner,
    keyOf: ([, bytes]) => -bytes,
    rowOf: ([owner, bytes]) => {
      const quota = ledger.wholeQuotaOf("queued_bytes", owner)
      return {
        owner: shownOwner(owner),
        queued_bytes: bytes,
        quota_bytes: quota === Infinity ? null : quota,
        quota_used: bytes / ledger.quotaOf("queued_bytes", owner)
      }
    }
  })
  return { owners: rows }
}

/** The cost of one step (otp/inSlices.ts). */
const costOfEntry = 2

/** The first pass keeps one number for each owner. The second one fills the rows of the largest. */
function* largestOwners(
  node: Parts<"services" | "sessions">,
  sort: Amount,
  limit: number,
  only: string | undefined
): Work<Owners> {
  const memory = memoryByOwner(node.services)
  const sizes = new Map<Owner, number>()
  yield* eachAmount(node, memory, (owner, name, amount) => {
    if (only === undefined || shownOwner(owner) === only) increment(sizes, owner, name === sort ? amount : 0)
  })
  const { rows, total } = yield* makePage({ limit }, {
    entries: sizes,
    nameOf: ([owner]) => owner,
    keyOf: ([, size]) => -size,
    rowOf: ([owner]) => ({ owner, ...noAmounts })
  })
  const byOwner = new Map(rows.map((row) => [row.owner, row]))
  yield* eachAmount(node, memory, (owner, name, amount) => {
    const row = byOwner.get(owner)
    if (row !== undefined) row[name] += amount
  })
  return {
    sort,
    limit,
    truncated: total > limit,
    owners: rows.map((row) => ({ ...row, owner: shownOwner(row.owner) }))
  }
}

function* eachAmount(
  { services: { ledger, tallies }, sessions }: Parts<"services" | "sessions">,
  memory: ReadonlyMap<Owner, number>,
  visit: (owner: Owner, name: Amount, amount: number) => void
): Work<void> {
  for (const usage of atMost(tallies.reservedCount + sessions.size, tallies.usages())) {
    for (const name of sessionResources) if (usage[name] > 0) visit(usage.owner, name, usage[name])
    yield costOfEntry
  }
  for (const name of amountNames) {
    if (sessionResources.some((one) => one === name)) continue
    const byOwner = name === "memory_bytes" ? memory : ledger.held[name].byOwner
    for (const [owner, amount] of atMost(byOwner.size, byOwner)) {
      visit(owner, name, amount)
      yield costOfEntry
    }
  }
}

/** Lists how many bytes of memory the messages of each owner take, for the management API. It visits each message. */
export const memoryByOwner = (
  { memory, streams }: Pick<SessionServices, "memory" | "streams">
): ReadonlyMap<Owner, number> => {
  const tally = new Tally()
  for (const holder of memory.holders) {
    const usage = holder.measure()
    if (usage !== null) tally.add(holder.owner, Math.round(usage.spillable + usage.droppable + usage.pinned))
  }
  for (const { owner, unreadBytes } of memory.senders()) tally.add(owner, unreadBytes)
  for (const { bytes, owner } of memory.unfinished.claims()) tally.add(owner, bytes)
  for (const [owner, bytes] of streams.sources.heldBytes.byOwner) tally.add(owner, bytes)
  return tally.byOwner
}
