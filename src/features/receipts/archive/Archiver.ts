// Moves the finished receivers of large receipts into the Archive, and matches a receiver that comes again with its row there.
// Invariants: a receiver leaves its list only when its row is committed. `Archived.counts` has exactly the rows that no
// receiver of the list supersedes, once no receiver has `mayBeArchived`.
import { Effect } from "effect"
import { inSlices, type Work } from "../../../base/otp/inSlices.ts"
import { getOrInsert, increment } from "../../../base/std/collections.ts"
import { errorMessage } from "../../../base/std/errors.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { type Archived, maxListed, type Receipt } from "../Receipt.ts"
import type { Change, HolderId, Receiver } from "../Receiver.ts"
import { type Archive, bucketOf, receiversPerBucket } from "./Archive.ts"

type Needs = Parts<"journal" | "log" | "scheduler">

/** The receipts of a node, as the archiver sees them. Receipts.ts implements it. */
interface Receipts {
  readonly all: ReadonlyMap<string, Receipt>
  readonly archive: Archive
  apply(receipt: Receipt, receiver: Receiver, holder: HolderId, change: Change, row: Receiver): void
  review(receipt: Receipt): void
  reviewSoon(receipt: Receipt): void
  setUnchecked(receipt: Receipt, receiver: Receiver, mayBeArchived: boolean): void
  shorten(receipt: Receipt, stays: (receiver: Receiver) => boolean): void
  touch(receipt: Receipt): void
}

function* inBuckets(archived: Archived, receivers: ReadonlyArray<Receiver>, isWanted: (one: Receiver) => boolean): Work<
  ReadonlyMap<number, ReadonlyArray<Receiver>>
> {
  const buckets = new Map<number, Array<Receiver>>()
  for (const one of receivers) {
    if (isWanted(one)) getOrInsert(buckets, bucketOf(archived, one.shownName), () => []).push(one)
    yield 1
  }
  return buckets
}

export class Archiver {
  private readonly receipts: Receipts
  private readonly node: Needs
  private readonly busy = new Set<Receipt>()

  constructor(receipts: Receipts, node: Needs) {
    this.receipts = receipts
    this.node = node
  }

  archive(receipt: Receipt): void {
    this.alone(receipt, async () => {
      const { receipts, receipts: { archive } } = this
      const archived = receipt.archived ??= { counts: new Map(), buckets: 0, bytes: 0, isPartial: false }
      // The head names the records before they exist, so that no crash leaves one behind.
      archived.buckets ||= Math.ceil(receipt.receivers.length / receiversPerBucket)
      receipts.touch(receipt)
      let failures = 0
      const leaves = (one: Receiver) => !one.isOpen && !one.mayBeArchived && (!one.isLost || ++failures > maxListed)
      const buckets = await this.inBuckets(archived, receipt, leaves)
      const written = new Map<Receiver, Change>()
      let bytes = 0
      for (let number = 0; number < archived.buckets; number++) {
        const rows = new Map((await archive.bucket(receipt, number))?.map((one) => [one.name, one]))
        if (!this.isKept(receipt)) return
        for (const one of buckets.get(number)?.filter(({ isOpen }) => !isOpen) ?? []) {
          written.set(one, one.state)
          if (one.success !== "arrived") rows.set(one.name, one)
        }
        bytes += archive.putBucket(receipt, number, rows.values())
      }
      await archive.committed()
      if (!this.isKept(receipt)) return
      archived.bytes = bytes
      receipts.shorten(receipt, (one) => {
        if (written.get(one) !== one.state || one.batch > this.node.journal.committed) return true
        if (one.success !== "arrived") increment(archived.counts, one.state)
        return false
      })
      receipts.touch(receipt)
    })
  }

  /** A resend and a repeated report bring an archived receiver into the list again. */
  check(receipt: Receipt): void {
    const { archived } = receipt
    if (archived === undefined) return
    this.alone(receipt, async () => {
      for (const [number, receivers] of await this.inBuckets(archived, receipt, (one) => one.mayBeArchived)) {
        const rows = new Map((await this.receipts.archive.bucket(receipt, number))?.map((one) => [one.name, one]))
        if (!this.isKept(receipt)) return
        for (const one of receivers) this.match(receipt, archived, one, rows.get(one.name))
      }
    })
  }

  private match(receipt: Receipt, { counts }: Archived, receiver: Receiver, row: Receiver | undefined): void {
    const { receipts } = this
    receipts.setUnchecked(receipt, receiver, false)
    if (row === undefined) return
    increment(counts, row.state, -1)
    receipts.touch(receipt)
    if (row.success !== undefined || receiver.state === "moved") receipts.apply(receipt, receiver, 0, row.state, row)
  }

  private inBuckets(archived: Archived, { receivers }: Receipt, isWanted: (one: Receiver) => boolean) {
    return Effect.runPromise(inSlices(this.node.scheduler, () => inBuckets(archived, receivers, isWanted)))
  }

  private isKept(receipt: Receipt): boolean {
    return this.receipts.all.get(receipt.id) === receipt
  }

  /** The receipt is reviewed afterwards, which repeats work that has failed. */
  private alone(receipt: Receipt, work: () => Promise<void>): void {
    const { busy, node: { journal, log }, receipts } = this
    if (busy.has(receipt)) return
    if (journal.failing !== null) return receipts.reviewSoon(receipt)
    busy.add(receipt)
    work().then(() => {
      busy.delete(receipt)
      receipts.review(receipt)
    }, (error: unknown) => {
      log.warning("receipts: the archive cannot be used", { reason: errorMessage(error) }, upkeepFailed)
      busy.delete(receipt)
      receipts.reviewSoon(receipt)
    })
  }
}
