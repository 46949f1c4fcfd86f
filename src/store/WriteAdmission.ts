// Says which writes the store takes at the moment. It is a part of the Journal, which records every change that it
// gets. So a caller that can refuse or postpone a write asks here first. SpaceBudget.ts reports the store's space.
import type { Batches } from "./Batches.ts"
import type { JournalLease } from "./JournalLease.ts"
import type { Outage } from "./Outage.ts"

interface AdmissionParts {
  readonly batches: Pick<Batches, "maxBytes" | "open">
  readonly outage: Pick<Outage, "failing" | "isStalled">
  readonly lease: Pick<JournalLease, "hasLapsed">
  readonly enabled: boolean
  readonly maxPendingBytes: number
}

export class WriteAdmission {
  /** True while the store is full. New messages must not be stored then. */
  isOverQuota = false
  /** True while a full disk has room only for changes that help to empty the store. */
  isReserveLow = false
  private writeBytes = Infinity
  private readonly batches: AdmissionParts["batches"]
  private readonly outage: AdmissionParts["outage"]
  private readonly lease: AdmissionParts["lease"]
  private readonly enabled: boolean
  private readonly maxPendingBytes: number

  constructor({ batches, enabled, lease, maxPendingBytes, outage }: AdmissionParts) {
    this.batches = batches
    this.outage = outage
    this.lease = lease
    this.enabled = enabled
    this.maxPendingBytes = batches.maxBytes = maxPendingBytes
  }

  /** On a tight budget, a batch or a segment of a stream should not be larger than this. */
  get maxWriteBytes(): number {
    return this.writeBytes
  }

  set maxWriteBytes(bytes: number) {
    this.writeBytes = bytes
    this.batches.maxBytes = Math.min(this.maxPendingBytes, bytes)
  }

  /** Approximate size in bytes of the changes that the writer has not got yet. */
  get pendingBytes(): number {
    return this.batches.open.bytes
  }

  /** True if the open batch has reached its limit. */
  get isFull(): boolean {
    return this.batches.open.bytes >= this.batches.maxBytes
  }

  /** A full store still takes a change that frees space. */
  get takesDeletions(): boolean {
    return this.outage.failing === null
  }

  get takesMessages(): boolean {
    return this.outage.failing === null && !this.isOverQuota
  }

  /** New sessions, and what another node hands over, may use the reserve of a full store. */
  get takesReserveWrites(): boolean {
    return this.outage.failing === null && !this.isReserveLow
  }

  /** Delayed messages that are due have their space already. But they must not overfill the batch. */
  get takesDueMessages(): boolean {
    return this.outage.failing === null && !this.isFull && !this.lease.hasLapsed
  }

  /** Small records that their owner can write later must not pile up behind a slow commit. A full store takes them. */
  get takesLazyRecords(): boolean {
    return this.outage.failing === null && !this.outage.isStalled && !this.lease.hasLapsed
  }

  /** Like `takesLazyRecords`, but false without a store. */
  get storesLazyRecords(): boolean {
    return this.enabled && this.takesLazyRecords
  }

  /** Like `takesLazyRecords`, for records that are not worth the space in a full store. */
  get takesOptionalRecords(): boolean {
    return this.takesLazyRecords && !this.isOverQuota
  }

  /** Records that come in large numbers leave the last space to messages. A slow commit does not stop them. */
  get takesBulkRecords(): boolean {
    return this.takesMessages && !this.isReserveLow && !this.lease.hasLapsed
  }

  /** True if publishers have to wait for the commit that makes room in the batch. */
  get pausesPublishers(): boolean {
    return this.isFull && this.outage.failing === null
  }

  /** True if the batch is full, and no commit will make room soon. */
  get isOverflowing(): boolean {
    return this.outage.failing !== null && this.isFull
  }

  /** True if a commit is late, but clients still wait for it. */
  get delaysWrites(): boolean {
    return this.outage.isStalled && this.outage.failing === null
  }

  /** Within `run`, a full store takes messages, as long as its reserve lasts. For messages that were accepted earlier. */
  withoutQuota<A>(run: () => A): A {
    if (!this.isOverQuota || this.isReserveLow) return run()
    this.isOverQuota = false
    try {
      return run()
    } finally {
      this.isOverQuota = true
    }
  }
}
