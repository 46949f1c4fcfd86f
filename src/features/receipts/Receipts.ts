// The receipts of one node: their changes, memory, retention and readers. Plain code, called in any turn.
// Invariant: readers, publishers and other nodes learn of an outcome only after its commit. So no crash takes it back.
import type { Task } from "../../base/otp/Scheduler.ts"
import type { Timed } from "../../base/otp/TimerWheel.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { Shares } from "../../base/std/Shares.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { thisNode } from "../../metrics/Alerts.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import { noOwner, type Owner, shownOwner } from "../../metrics/ledger/Owner.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import type { Message } from "../../mqtt/Message.ts"
import { whenCommittedPaced } from "../../store/whenCommitted.ts"
import { receiptsRefused } from "./alerts.ts"
import { Archive, type ArchiveRecords } from "./archive/Archive.ts"
import { Archiver } from "./archive/Archiver.ts"
import { Held } from "./Held.ts"
import { bytesOf, Receipt, type ReceiptRequest, receiverBytes } from "./Receipt.ts"
import { type Change, type HolderId, outcomeOf, Receiver } from "./Receiver.ts"
import { StoredReceipts } from "./StoredReceipts.ts"
import { isVisibleTo } from "./view.ts"

export type ReceiptsNeeds = Parts<
  "counters" | "currentSettings" | "engine" | "journal" | "log" | "scheduler" | "sessions" | "wheel"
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
/** An open receipt archives its finished receivers at this age, when hardly any further one comes. In ms. */
const archivingMillis = 60_000
/** A receipt keeps a message up to this size for a resend. */
export const maxCommandBytes = 16 * 1024
/** A byte on disk counts as this much memory. */
const diskWeight = 1 / 16
const lookMillis = 1_000
const expiredAtOnce = 2_000

export class Receipts implements Task, Timed {
  others: OtherNodes | undefined
  /** Gets each receipt of this home after the commit of a change. Returns false while its outcome message waits. */
  onSettled: (receipt: Receipt) => boolean = () => true
  readonly stored: StoredReceipts
  readonly archive: Archive
  /** The oldest comes first. */
  readonly all = new Map<string, Receipt>()
  readonly held = new Held()
  private readonly node: ReceiptsNeeds
  private readonly archiver: Archiver
  private readonly waiting = new Tally()
  private readonly finalBytes = new Shares()
  private readonly finalByOwner = new Map<string | undefined, Set<Receipt>>()
  private readonly changed = new Set<Receipt>()
  /** Receipts that wait for no event, but for time. Those in doubt also wait until no member is absent. */
  private readonly provisional = new Set<Receipt>()
  private readonly inDoubt = new Set<Receipt>()
  private readonly readers = new Map<Receipt, Set<() => void>>()
  /** The owner with the most waiting receipts, as of the last refusal that has looked for it. */
  private largest: { readonly owner: Owner; readonly at: number } = { owner: noOwner, at: -Infinity }
  private isDue = true
  private lookAt = Infinity
  private timer: ReturnType<ReceiptsNeeds["wheel"]["schedule"]> | undefined

  constructor(node: ReceiptsNeeds) {
    this.node = node
    this.stored = new StoredReceipts(node.journal, (receipt) => this.keepCommand(receipt))
    this.archive = new Archive(node)
    this.archiver = new Archiver(this, node)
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

  /** The records that are only on disk take at most a tenth of a small store. */
  private sizeOf({ bytes, diskBytes }: Receipt): number {
    if (diskBytes === 0) return bytes
    const limitBytes = this.node.journal.enabled ? this.node.engine?.space?.limitBytes ?? 0 : 0
    const weight = Math.min(1, Math.max(diskWeight, 20 * this.halfOfMemory / limitBytes))
    return bytes + Math.ceil(weight * diskBytes)
  }

  /** A refusal is counted. */
  admits(request: ReceiptRequest): boolean {
    return this.hasRoom(request.owner, bytesOf(request) + receiverBytes, "a message")
  }

  /** Final receipts lend this much to those who find the waiting half full of the receipts of another owner. */
  private get reserve(): number {
    return this.halfOfMemory / 2
  }

  hasRoom(owner: Owner, bytes: number, what: string): boolean {
    const isAdmitted = this.waiting.admits(owner, bytes, this.limitOfWaiting, this.reserve)
    if (!isAdmitted) this.refuse(owner, what)
    return isAdmitted
  }

  /** Two commands to all clients of the cluster have room, whatever the setting says. */
  private get limitOfWaiting(): number {
    return this.halfOfMemory + 2 * receiverBytes * this.node.sessions.clientCount * (1 + (this.others?.count ?? 0))
  }

  private refuse(owner: Owner, what: string): void {
    const nameOf = (one: Owner) => shownOwner(one) || "the operator"
    if (this.now >= this.largest.at + lookMillis) {
      let most = owner
      for (const [one, bytes] of this.waiting.byOwner) if (bytes > this.waiting.of(most)) most = one
      this.largest = { owner: most, at: this.now }
    }
    const holder = `Most of them belong to ${nameOf(this.largest.owner)}`
    this.reportRefusal(`${what} of ${nameOf(owner)}, because the waiting receipts fill receipts.max_bytes. ${holder}`)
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
    const lent = Math.min(this.reserve, Math.max(0, this.waiting.total - this.limitOfWaiting))
    while (this.finalBytes.amount > this.halfOfMemory - lent) {
      const oldest = this.finalByOwner.get(this.finalBytes.largest.owner)?.values().next().value
      if (oldest === undefined) return
      this.node.counters.receipts_evicted_total++
      this.remove(oldest)
    }
  }

  // --- changes -----------------------------------------------------------------------------------------------------

  /** Without a request, the receipt has its home on another node. */
  begin(id: string, request?: ReceiptRequest, command?: Message): Receipt {
    const receipt = new Receipt(id, request, this.now)
    if (command !== undefined && command.end - command.start <= maxCommandBytes) {
      command.detach()
      receipt.command = command
    }
    // The acknowledgement of the publisher waits for this change.
    if (request !== undefined) receipt.batch = this.node.journal.announce(true)
    this.enter(receipt)
    this.touch(receipt)
    return receipt
  }

  /** Most messages have arrived before their receipt is first written, and so are never kept. */
  private keepCommand(receipt: Receipt): void {
    const { command } = receipt
    receipt.command = undefined
    if (command === undefined || receipt.open + receipt.lost === 0) return
    this.archive.putCommand(receipt, command)
    this.stored.save(receipt)
    this.charge(receipt, this.sizeOf(receipt), receipt.isChargedAsFinal)
  }

  /** Takes a new or a restored receipt. */
  enter(receipt: Receipt): void {
    this.all.set(receipt.id, receipt)
    this.charge(receipt, this.sizeOf(receipt), false)
    for (const receiver of receipt.receivers) {
      this.held.add(receipt, receiver)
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
    this.shorten(receipt, (one) => isVisibleTo(receipt, one) || void this.held.delete(one))
  }

  /** Takes the archive of a receipt that has moved here, unless an earlier try has brought one. */
  takeArchive(receipt: Receipt, theirs: Receipt, records: ArchiveRecords): void {
    const takesOutcomes = receipt.archived === undefined && theirs.archived !== undefined
    this.archive.putRecords(receipt, records.filter(([part]) => takesOutcomes || part === "message"))
    receipt.commandBytes ||= theirs.commandBytes
    receipt.archived ??= theirs.archived
    for (const one of takesOutcomes ? receipt.receivers : []) {
      this.setUnchecked(receipt, one, theirs.find(one.name)?.mayBeArchived !== false)
    }
    this.charge(receipt, this.sizeOf(receipt), false)
  }

  setUnchecked(receipt: Receipt, receiver: Receiver, mayBeArchived: boolean): void {
    receipt.count(receiver, -1)
    receiver.mayBeArchived = mayBeArchived
    receipt.count(receiver, 1)
    this.touch(receipt, receiver)
  }

  remove(receipt: Receipt): void {
    if (this.all.get(receipt.id) !== receipt) return
    this.all.delete(receipt.id)
    this.charge(receipt, 0, false)
    for (const receiver of receipt.receivers) this.held.delete(receiver)
    if (receipt.timer?.active === true) this.node.wheel.cancel(receipt.timer)
    this.changed.delete(receipt)
    this.provisional.delete(receipt)
    this.inDoubt.delete(receipt)
    this.stored.remove(receipt)
    this.archive.remove(receipt)
    this.wakeReaders(receipt)
  }

  /** Finds or adds a receiver. Undefined: the receipt does not follow it. */
  receiverOf(receipt: Receipt, name: string): Receiver | undefined {
    const known = receipt.find(name)
    if (known !== undefined || receipt.archived?.isPartial === true) return known
    const receiver = new Receiver(name)
    if (!isVisibleTo(receipt, receiver)) return undefined
    receiver.mayBeArchived = receipt.archived !== undefined
    // The first receiver was admitted with the request, and an archived one when it first came.
    const isAdmitted = receipt.receivers.length === 0 || receiver.mayBeArchived
    if (!isAdmitted && !this.hasRoom(receipt.owner, receiverBytes, "a further receiver")) {
      receipt.unfollowed++
      this.touch(receipt)
      return undefined
    }
    receipt.add(receiver)
    this.charge(receipt, this.sizeOf(receipt), false)
    return receiver
  }

  apply(receipt: Receipt, receiver: Receiver, holder: HolderId, change: Change, details: Details = {}): void {
    const { at = this.now, copies, isDoubtful = false, reasonCode = 0 } = details
    const { holdings, state } = receiver
    receipt.count(receiver, -1)
    receiver.apply(holder, change, copies)
    if (receiver.holdings !== holdings) {
      this.held.delete(receiver, holdings)
      this.held.add(receipt, receiver)
    }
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

  /** Removes receivers from the list of a receipt. */
  shorten(receipt: Receipt, stays: (receiver: Receiver) => boolean | undefined): void {
    const { length } = receipt.receivers
    receipt.retain(stays)
    this.stored.saveAll(receipt, length)
    this.charge(receipt, this.sizeOf(receipt), false)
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
    if (receipt.open + receipt.unchecked > 0 || receipt.batch > this.node.journal.committed) return false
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
    if (!this.node.journal.enabled) this.keepCommand(receipt)
    receipt.noteCommit(this.node.journal.committed)
    if (receipt.underWay > 0) this.giveUpUnreported(receipt)
    const isFinal = this.isFinal(receipt)
    if (receipt.batch > this.node.journal.committed) this.review(receipt)
    else if (isFinal || !this.isInDoubt(receipt)) this.inDoubt.delete(receipt)
    else this.reviewSoon(receipt, this.mayGetReceivers(receipt) ? this.provisional : this.inDoubt)
    this.wakeReaders(receipt)
    const { isWorthArchiving, publishedAt, unchecked } = receipt
    if (unchecked > 0) this.archiver.check(receipt)
    else if (isWorthArchiving && (isFinal || !this.isInDoubt(receipt))) {
      if (isFinal || this.now >= publishedAt + archivingMillis) this.archiver.archive(receipt)
      else this.reviewSoon(receipt)
    }
    // A long list counts as waiting until it is archived, because it would evict all other receipts.
    const isDone = this.onSettled(receipt) && isFinal && !isWorthArchiving
    if (isDone && receipt.lost === 0 && receipt.commandBytes > 0) this.dropCommand(receipt)
    if (isDone !== receipt.isChargedAsFinal) this.charge(receipt, this.sizeOf(receipt), isDone)
  }

  private dropCommand(receipt: Receipt): void {
    for (const [state, count] of receipt.archived?.counts ?? []) if (count > 0 && outcomeOf(state) === "lost") return
    this.archive.removeCommand(receipt)
    this.stored.save(receipt)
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
