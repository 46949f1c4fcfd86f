// Limits the pages of QoS 2 digests in all sessions of a node (AwaitingPubrel.ts). Without a page an exchange has an
// unknown digest, which loses no message.
import type { Counters } from "../../metrics/Counters.ts"

/** A page has the digests of this many consecutive identifiers, in 1 KiB. */
export const pageSize = 256

export class DigestBudget {
  private readonly counters: Pick<Counters, "pubrel_digests_dropped_total">
  private pagesLeft: number

  constructor(counters: Pick<Counters, "pubrel_digests_dropped_total">, pages = 8_192) {
    this.counters = counters
    this.pagesLeft = pages
  }

  take(): Int32Array | undefined {
    if (this.pagesLeft === 0) return void this.counters.pubrel_digests_dropped_total++
    this.pagesLeft--
    return new Int32Array(pageSize)
  }

  giveBack(pages: number): void {
    this.pagesLeft += pages
  }
}
