// Holds back the PUBACK, PUBREC and PUBCOMP packets of one connection. They wait until the store has committed the
// change and other nodes have the message. One group commit releases many of them, and a full gate applies
// backpressure. Plain state of one Incoming.
// Invariant: PUBACKs and PUBRECs leave in the order in which they came, and so do PUBCOMPs; none leaves before its
// AckWait is over.
import { PacketType } from "../../../mqtt/Packet.ts"
import type { Journal, Waiter } from "../../../store/Journal.ts"
import { AckWait } from "../../publish/AckWait.ts"

/** PUBACK, PUBREC or PUBCOMP. */
export type AckType = 4 | 5 | 7

/** It is its own AckWait, so that a held ack is one object. */
export class WaitingAck extends AckWait {
  readonly type: AckType
  readonly packetIdentifier: number
  reasonCode: number
  /** When the PUBLISH arrived, if its time is measured (metrics/PublishTimes.ts); otherwise 0. */
  arrivedAt = 0

  constructor(type: AckType, packetIdentifier: number, reasonCode: number, from: AckWait, batch: number) {
    super(from, batch)
    this.type = type
    this.packetIdentifier = packetIdentifier
    this.reasonCode = reasonCode
  }
}

type WriteAck = (type: AckType, packetIdentifier: number, reasonCode: number, arrivedAt: number) => void

type GateJournal = Pick<Journal, "admission" | "committed" | "failing" | "pacing" | "withdraw">

/** A connection that holds no acks has this array. It is never pushed to. */
const none: Array<WaitingAck> = []

export class AckGate {
  /** The last refusal of a closed store, as long as it waits behind other acks. */
  lastRefusal: WaitingAck | null = null
  /** The highest batch for which an ack has waited here, unless the PUBACKs of subscribers could replace it. */
  lastBatch = 0
  private readonly journal: GateJournal
  private readonly owner: Waiter
  private readonly capacity: number
  private held = none

  /** `capacity`: how many acks may wait before the broker stops reading from the client. */
  constructor(journal: GateJournal, owner: Waiter, capacity: number) {
    this.journal = journal
    this.owner = owner
    this.capacity = capacity
  }

  get isEmpty(): boolean {
    return this.held.length === 0
  }

  /** While the store fails, no ack waits for long: the client is told that its messages are refused. */
  get isFull(): boolean {
    return this.held.length >= this.capacity || this.journal.admission.pausesPublishers
  }

  hold(ack: WaitingAck): void {
    if (this.held === none) this.held = []
    this.held.push(ack)
    if (ack.batch > this.lastBatch && ack.deferral === null) this.lastBatch = ack.batch
    ack.watch(this.owner)
    if (ack.neededBatch > this.journal.committed) this.journal.pacing.wait(this.owner)
    // The journal has already reported the failure. So the owner turns this ack into a refusal in its next turn.
    if (this.journal.failing !== null) this.owner.wake()
  }

  /** True if a PUBACK or PUBREC waits for a commit. */
  get waitsForStore(): boolean {
    const { committed } = this.journal
    return this.held.some((one) => one.neededBatch > committed && one.type !== PacketType.Pubcomp)
  }

  /** Calls `write` for each ack that may leave now. While `awaitsLease`, only refusals may. */
  release(write: WriteAck, awaitsLease = false): void {
    const { held } = this
    const { committed } = this.journal
    let kept = 0
    let acknowledgementsWait = false
    let completionsWait = false
    let storeWaits = awaitsLease
    for (const one of held) {
      const completes = one.type === PacketType.Pubcomp
      const mayLeave = one.isOver(committed) && (!awaitsLease || one.reasonCode >= 0x80)
      if (mayLeave && !(completes ? completionsWait : acknowledgementsWait)) {
        write(one.type, one.packetIdentifier, one.reasonCode, one.arrivedAt)
        if (one === this.lastRefusal) this.lastRefusal = null
        continue
      }
      if (completes) completionsWait = true
      else acknowledgementsWait = true
      if (one.neededBatch > committed) storeWaits = true
      held[kept++] = one
    }
    if (kept === 0) this.held = none
    else {
      held.length = kept
      // An ack that waits for another node is watched since `hold`.
      if (storeWaits) this.journal.pacing.wait(this.owner)
    }
  }

  /**
   * Called while the store accepts no changes. PUBACKs and PUBRECs that wait for the store become refusals, which need
   * not wait. Their messages are withdrawn. A PUBCOMP has no reason code for that and still waits. `onPubrec` gets the
   * packet identifier of each refused PUBREC. Returns false at the first message that cannot be withdrawn.
   *
   * With `isDurable`, PUBRECs wait too. Their messages may arrive in spite of a refusal, and a client that misses the
   * refusal repeats them on its next connection.
   */
  refuse(reasonCode: number, isDurable: boolean, onPubrec: (packetIdentifier: number) => void): boolean {
    const { committed } = this.journal
    for (const one of this.held) {
      if (one.neededBatch <= committed || one.type === PacketType.Pubcomp) continue
      if (isDurable && one.type === PacketType.Pubrec) continue
      if (!one.withdraw(this.journal)) return false
      one.reasonCode = reasonCode
      this.lastRefusal ??= one
      if (one.type === PacketType.Pubrec) onPubrec(one.packetIdentifier)
    }
    return true
  }
}
