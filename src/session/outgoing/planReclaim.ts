// Decides who gives memory back when the memory for messages is full. Plain code.
// Invariant: no message is dropped if it is enough to leave stored messages on disk.
import { FairShares, sumOf } from "./FairShares.ts"
import { littleBytes, type MemoryHolder, type MemoryUsage } from "./MemoryHolder.ts"

/** Holders give memory back until this share of the limit is in use. */
export const keptShare = 0.75

interface Measured {
  readonly holder: MemoryHolder
  readonly usage: MemoryUsage
}

/** Returns the holders that have to pay, each with the argument for its `giveBack`. `unsent` bytes cause only spills. */
export const planReclaim = (
  holders: Iterable<MemoryHolder>,
  limit: number,
  unsent: number
): ReadonlyMap<MemoryHolder, number> => {
  const all: Array<Measured> = []
  for (const holder of holders) {
    const usage = holder.measure()
    if (usage !== null) all.push({ holder, usage })
  }
  const rest = sumOf(all, ({ usage }) => usage.droppable + usage.pinned)
  return new Map([
    ...spills(all, Math.max(limit / 16, limit * keptShare - rest - unsent)),
    ...rest > limit ? drops(all, limit) : []
  ])
}

function* spills(all: ReadonlyArray<Measured>, budget: number): Iterable<[MemoryHolder, number]> {
  const claims = all.map(({ holder, usage }) => ({ holder, owner: holder.owner, bytes: usage.spillable }))
  const shares = new FairShares(claims, budget)
  for (const claim of claims) if (shares.isExceededBy(claim)) yield [claim.holder, Infinity]
}

function* drops(all: ReadonlyArray<Measured>, limit: number): Iterable<[MemoryHolder, number]> {
  const claims = all.map(({ holder, usage }) => ({
    holder,
    usage,
    owner: holder.owner,
    bytes: usage.droppable + usage.pinned,
    size: usage.droppableCost + usage.pinned
  }))
  const shares = new FairShares(claims, limit * keptShare)
  const payers = claims.filter((claim) => claim.usage.droppable > 0 && shares.isExceededBy(claim))
  const spared = modestAmong(payers.map(({ usage }) => usage), limit)
  for (const { holder, usage, owner } of payers) {
    if (!spared.has(usage)) yield [holder, Math.max(0, shares.of(owner) - usage.pinned)]
  }
}

/**
 * Among many small holders, one message can make a modest client the largest. So a holder with one message and little
 * beside it is spared, unless many have its size.
 */
const modestAmong = (payers: ReadonlyArray<MemoryUsage>, limit: number): ReadonlySet<MemoryUsage> => {
  const candidates = payers.filter((one) => one.droppableCost - one.largestCost <= littleBytes)
  const bySize = Map.groupBy(candidates, ({ droppableCost }) => 2 ** Math.ceil(Math.log2(droppableCost)))
  let reserve = limit / 2
  return new Set(
    [...bySize].sort(([one], [other]) => one - other).flatMap(([size, alike]) => {
      const bytes = sumOf(alike, ({ droppable }) => droppable)
      if (bytes > Math.min(reserve, Math.max(size, limit / 16))) return []
      reserve -= bytes
      return alike
    })
  )
}
