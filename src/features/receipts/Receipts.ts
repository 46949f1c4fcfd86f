// The receipts of one node: their changes, memory, retention and readers. Plain code, called in any turn.
// Invariant: readers, publishers and other nodes learn of an outcome only after its commit. So no crash takes it back.
import type { Task } from "../../base/otp/Scheduler.ts"
import type { Timed } from "../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { Shares } from "../../base/std/Shares.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { type Owner, shownOwner } from "../../metrics/ledger/Owner.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import { whenCommittedPaced } from "../../store/whenCommitted.ts"
import { receiptsRefused } from "./alerts.ts"
import { bytesOf, Receipt, type ReceiptRequest, receiverBytes } from "./Receipt.ts"
import { type Change, type HolderId, Receiver } from "./Receiver.ts"
import { StoredReceipts } from "./StoredReceipts.ts"
import { isVisibleTo } from "./view.ts"

export type ReceiptsNeeds = Parts<
  "counters" | "currentSettings" | "journal" | "log" | "scheduler" | "sessions" | "wheel"
>

/** The other nodes, as the receipts see them. ReceiptSync.ts implements it. */
export interface OtherNodes {
  readonly count: number
  /** For how long all members have had a link, in ms. */
  readonly completeMillis: number
  /** True if an outbox still has a message that was published by this time. */
  keepsMessagesOf(time: number): boolean
  isLinked(node: string): boolean
  /** The home of the receipt has to learn of this change. */
  report(receipt: Receipt, receiver?: Receiver): void
}

export interface Details {
  readonly copies?: number
  readonly reasonCode?: number | undefined
  readonly at?: number
  /** True if the holder may have had only an old copy. */
  readonly isDoubtful?: boolean
}

/** A node that has got a moved session reports its messages within this time, in ms. */
const doubtMillis = 30_000
/** A node that has returned reports within this time, in ms. */
const returnMillis = 3_000
/** A message that takes longer to reach a node may have waited in an outbox, in ms. */
const lateMillis = 1_000
/** An open receipt folds its finished receivers at this age, when no copy can be on its way any more. In ms. */
const foldingMillis = 60_000
const lookMillis = 1_000
const expiredAtOnce = 2_000

export class Receipts implements Task, Timed {
  others: OtherNodes | undefined
  /** Gets each receipt of this home after the commit of a change. Returns false while its outcome message waits. */
  onSettled: (receipt: Receipt) => boolean = () => true
  readonly stored: StoredReceipts
  /** The oldest comes first. */
  readonly all = new Map<string, Receipt>()
  /** The open receivers of each holder on this node. */
  readonly held = new Map<number, Map<Receiver, Receipt>>()
  private readonly node: ReceiptsNeeds
  private readonly waiting = new Tally()
  private readonly finalBytes = new Shares()
  private readonly finalByOwner = new Map<string | undefined, Set<Receipt>>()
  private readonly changed = new Set<Receipt>()
  /** Receipts that wait for no event, but for time. Those in doubt also wait until no member is absent. */
  private readonly provisional = new Set<Receipt>()
  private readonly inDoubt = new Set<Receipt>()
  private readonly readers = new Map<Receipt, Set<() => void>>()
  private isDue = true
  private lookAt = Infinity
  private timer: ReturnType<ReceiptsNeeds["wheel"]["schedule"]> | undefined

  constructor(node: ReceiptsNeeds) {
    this.node = node
    this.stored = new StoredReceipts(node.journal)
  }

  private get now(): number {
    return this.node.scheduler.now
  }

  // --- memory ------------------------------------------------------------------------------------------------------

  private get halfOfMemory(): number {
    return this.node.currentSettings.receipts.maxBytes / 2
  }

  get bytes(): number {
    return this.waiting.total + this.finalBytes.amount
  }

  /** A refusal is counted. */
  admits(request: ReceiptRequest): boolean {
    const isAdmitted = this.waiting.admits(request.owner, bytesOf(request) + receiverBytes, this.limitOfWaiting)
    if (!isAdmitted) this.refuse(request.owner, "a message")
    return isAdmitted
  }

  /** Two commands to all clients of the cluster have room, whatever the setting says. */
  private get limitOfWaiting(): number {
    return this.halfOfMemory + 2 * receiverBytes * this.node.sessions.clientCount * (1 + (this.others?.count ?? 0))
  }

  private refuse(owner: Owner, what: string): void {
    const whose = shownOwner(owner) || "the operator"
    this.reportRefusal(`${what} of ${whose}, because the waiting receipts have reached receipts.max_bytes`)
  }

  reportRefusal(cause: string): void {
    const { counters, log } = this.node
    counters.receipts_refused_total++
    log.warning("receipt refused", { cause }, raisedBeside)
    log.alerts.report(receiptsRefused, thisNode, cause)
  }

  private charge(receipt: Receipt, bytes: number, isFinal: boolean): void {
    const { charged, isChargedAsFinal, owner } = receipt
    if (!isChargedAsFinal) this.waiting.add(owner, -charged)
    else {
      this.finalBytes.child(owner).add(-charged)
      const ofOwner = this.finalByOwner.get(owner)
      if (ofOwner?.delete(receipt) === true && ofOwner.size === 0) this.finalByOwner.delete(owner)
    }
    receipt.charged = bytes
    receipt.isChargedAsFinal = isFinal
    if (!isFinal) return this.waiting.add(owner, bytes)
    this.finalBytes.child(owner).add(bytes)
    getOrInsert(this.finalByOwner, owner, () => new Set()).add(receipt)
  }

  private evict(): void {
    while (this.finalBytes.amount > this.halfOfMemory) {
      const oldest = this.finalByOwner.get(this.finalBytes.largest.owner)?.values().next().value
      if (oldest === undefined) return
      this.node.counters.receipts_evicted_total++
      this.remove(oldest)
    }
  }

  // --- changes -----------------------------------------------------------------------------------------------------

  /** Without a request, the receipt has its home on another node. */
  begin(id: string, request?: ReceiptRequest): Receipt {
    const receipt = new Receipt(id, request, this.now)
    // The acknowledgement of the publisher waits for this change.
    if (request !== undefined) receipt.batch = this.node.journal.announce(true)
    this.enter(receipt)
    this.touch(receipt)
    return receipt
  }

  /** Takes a new or a restored receipt. */
  enter(receipt: Receipt): void {
    this.all.set(receipt.id, receipt)
    this.charge(receipt, receipt.bytes, false)
    for (const receiver of receipt.receivers) {
      this.index(receipt, receiver)
      receipt.noteArrival(receiver)
    }
    this.lookAgain(receipt.publishedAt + this.node.currentSettings.receipts.retentionMillis)
  }

  /** The former home has given this node its receipt. `offset` turns its times into those of this node. */
  becomeHome(receipt: Receipt, { publishedAt, request, told, unfollowed }: Receipt, offset: number): void {
    this.charge(receipt, 0, false)
    this.stored.remove(receipt)
    Object.assign(receipt, { request, told, publishedAt: publishedAt + offset })
    receipt.unfollowed = Math.max(receipt.unfollowed, unfollowed)
    this.shorten(receipt, () => {
      for (const one of receipt.receivers) {
        if (isVisibleTo(receipt, one)) continue
        this.unindex(one)
        receipt.count(one, -1)
      }
      receipt.keep(receipt.receivers.filter((one) => isVisibleTo(receipt, one)))
    })
  }

  remove(receipt: Receipt): void {
    if (this.all.get(receipt.id) !== receipt) return
    this.all.delete(receipt.id)
    this.charge(receipt, 0, false)
    for (const receiver of receipt.receivers) this.unindex(receiver)
    if (receipt.timer?.active === true) this.node.wheel.cancel(receipt.timer)
    this.changed.delete(receipt)
    this.provisional.delete(receipt)
    this.inDoubt.delete(receipt)
    this.stored.remove(receipt)
    this.wakeReaders(receipt)
  }

  /** Finds or adds a receiver. Undefined: the receipt does not follow it. */
  receiverOf(receipt: Receipt, name: string): Receiver | undefined {
    const known = receipt.find(name)
    if (known !== undefined || receipt.folded !== undefined) return known
    const receiver = new Receiver(name)
    if (!isVisibleTo(receipt, receiver)) return undefined
    // The first receiver was admitted with the request.
    if (receipt.receivers.length > 0 && !this.waiting.admits(receipt.owner, receiverBytes, this.limitOfWaiting)) {
      this.refuse(receipt.owner, "a further receiver")
      receipt.unfollowed++
      this.touch(receipt)
      return undefined
    }
    receipt.add(receiver)
    this.charge(receipt, receipt.bytes, false)
    return receiver
  }

  apply(receipt: Receipt, receiver: Receiver, holder: HolderId, change: Change, details: Details = {}): void {
    const { at = this.now, copies, isDoubtful = false, reasonCode = 0 } = details
    const { state } = receiver
    receipt.count(receiver, -1)
    this.unindex(receiver)
    receiver.apply(holder, change, copies)
    this.index(receipt, receiver)
    receipt.count(receiver, 1)
    if (receiver.state !== state || receiver.isOpen) receiver.at = at
    receipt.noteArrival(receiver)
    if (change === receiver.loss) receiver.reasonCode = reasonCode
    if (receiver.isLost && (isDoubtful || change === "moved")) receipt.doubtUntil = this.now + doubtMillis
    if (!receipt.isSpread && (typeof holder === "string" || isDoubtful || change === "moved")) {
      receipt.isSpread = true
      this.stored.save(receipt)
    }
    this.touch(receipt, receiver)
  }

  /** Records a change of the receiver, or of the receipt itself. */
  touch(receipt: Receipt, receiver?: Receiver): void {
    this.stored.save(receipt, receiver)
    const { journal } = this.node
    if (receipt.batch !== journal.batch) receipt.batch = journal.pacing.announce()
    if (receiver !== undefined) receiver.batch = receipt.batch
    if (receipt.request === undefined) this.others?.report(receipt, receiver)
    else this.review(receipt)
  }

  private index(receipt: Receipt, receiver: Receiver): void {
    for (const [holder] of receiver.holdings) {
      if (typeof holder === "number") getOrInsert(this.held, holder, () => new Map()).set(receiver, receipt)
    }
  }

  private unindex(receiver: Receiver): void {
    for (const [holder] of receiver.holdings) {
      if (typeof holder !== "number") continue
      const ofHolder = this.held.get(holder)
      if (ofHolder?.delete(receiver) === true && ofHolder.size === 0) this.held.delete(holder)
    }
  }

  /** Shortens the list of a receipt. */
  shorten(receipt: Receipt, change: () => void): void {
    const { length } = receipt.receivers
    change()
    this.stored.saveAll(receipt, length)
    this.charge(receipt, receipt.bytes, false)
  }

  // --- outcomes ----------------------------------------------------------------------------------------------------

  /** True if another node may still deliver a message that seems lost, or that seems to have no receiver. */
  isInDoubt(receipt: Receipt): boolean {
    const { doubtUntil, isSpread, underWay } = receipt
    return this.now < doubtUntil || underWay > 0 || (isSpread && this.completeMillis < returnMillis) ||
      this.mayGetReceivers(receipt)
  }

  /** A session may have left a node while the message waited for that node. The message then follows it to another one. */
  mayGetReceivers({ lastArrival, publishedAt }: Receipt): boolean {
    if (lastArrival < publishedAt + lateMillis) return false
    return this.now < lastArrival + (this.completeMillis < returnMillis ? doubtMillis : returnMillis)
  }

  private get completeMillis(): number {
    return this.others?.completeMillis ?? Infinity
  }

  isFinal(receipt: Receipt): boolean {
    if (receipt.open > 0 || receipt.batch > this.node.journal.committed) return false
    if (receipt.isChargedAsFinal || !this.isInDoubt(receipt)) return true
    return receipt.lost === 0 && receipt.hasReceivers && !this.mayGetReceivers(receipt)
  }

  /** An outcome message needs the restored sessions and the other nodes. So nothing settles before this call. */
  start(): void {
    this.isDue = false
    for (const receipt of this.all.values()) if (receipt.request !== undefined) this.review(receipt)
  }

  /** Looks at the receipt after the next commit. */
  review(receipt: Receipt): void {
    this.changed.add(receipt)
    if (this.isDue) return
    this.isDue = true
    const { journal, scheduler } = this.node
    whenCommittedPaced(journal, receipt.batch, () => scheduler.enqueue(this))
  }

  /** Looks at the receipt within a second. */
  reviewSoon(receipt: Receipt, among = this.provisional): void {
    among.add(receipt)
    this.lookAgain(this.now + lookMillis)
  }

  run(): void {
    const changed = [...this.changed]
    this.changed.clear()
    this.isDue = false
    for (const receipt of changed) if (this.all.has(receipt.id)) this.settle(receipt)
    this.evict()
  }

  /** A crash before the publisher's acknowledgement and a lost store leave a receiver under way. */
  private giveUpUnreported(receipt: Receipt): void {
    const { now, others } = this
    if (now < receipt.publishedAt + doubtMillis || this.completeMillis < doubtMillis) return
    if (others?.keepsMessagesOf(receipt.publishedAt) === true) return void (receipt.doubtUntil = now + doubtMillis)
    for (const receiver of now < receipt.doubtUntil ? [] : receipt.receivers) {
      if (receiver.state === "moved" && now >= receiver.at + doubtMillis) this.apply(receipt, receiver, 0, "unreported")
    }
  }

  private settle(receipt: Receipt): void {
    if (receipt.underWay > 0) this.giveUpUnreported(receipt)
    const isFinal = this.isFinal(receipt)
    if (receipt.batch > this.node.journal.committed) this.review(receipt)
    else if (isFinal || !this.isInDoubt(receipt)) this.inDoubt.delete(receipt)
    else this.reviewSoon(receipt, this.mayGetReceivers(receipt) ? this.provisional : this.inDoubt)
    this.wakeReaders(receipt)
    if (receipt.isWorthFolding) {
      if (isFinal || this.mayFold(receipt)) this.shorten(receipt, () => receipt.fold())
      else if (!this.isInDoubt(receipt)) this.reviewSoon(receipt)
    }
    const isDone = this.onSettled(receipt) && isFinal
    if (isDone !== receipt.isChargedAsFinal) this.charge(receipt, receipt.bytes, isDone)
  }

  private mayFold(receipt: Receipt): boolean {
    return this.now >= receipt.publishedAt + foldingMillis && !this.isInDoubt(receipt)
  }

  /** Calls `wake` after each commit of a change, and at the end of the receipt. Returns a function that stops this. */
  watch(receipt: Receipt, wake: () => void): () => void {
    const readers = getOrInsert(this.readers, receipt, () => new Set()).add(wake)
    return () => void (readers.delete(wake) && readers.size === 0 && this.readers.delete(receipt))
  }

  private wakeReaders(receipt: Receipt): void {
    for (const wake of this.readers.get(receipt) ?? []) wake()
  }

  // --- time --------------------------------------------------------------------------------------------------------

  /** An idle broker sets no timer, except for the end of the oldest receipt. */
  lookAgain(at: number): void {
    const { wheel } = this.node
    const dueAt = Math.max(at, this.now + lookMillis / 10)
    if (dueAt >= this.lookAt) return
    if (this.timer?.active === true) wheel.cancel(this.timer)
    this.lookAt = dueAt
    this.timer = wheel.schedule(dueAt, this)
  }

  onTimer(): void {
    this.lookAt = Infinity
    for (const due of this.completeMillis < returnMillis ? [this.provisional] : [this.provisional, this.inDoubt]) {
      for (const receipt of due) this.review(receipt)
      due.clear()
    }
    if (this.inDoubt.size > 0) this.lookAgain(this.now + lookMillis)
    this.evict()
    const { retentionMillis } = this.node.currentSettings.receipts
    let left = expiredAtOnce
    for (const receipt of this.all.values()) {
      const endsAt = this.node.scheduler.clock.downtimes.endOf(receipt.publishedAt, retentionMillis)
      if (endsAt > this.now || left-- === 0) return this.lookAgain(endsAt)
      this.remove(receipt)
      // Its publisher learns that no further outcome follows.
      if (receipt.request !== undefined) this.onSettled(receipt)
    }
  }
}
