// Chooses the owner that is charged for the queue of a shared group: that of the member who can best afford it. Plain
// state of one GroupQueue.
// Invariant: a member with a smaller quota, or one that holds more, does not become the payer. So it cannot make the
// group lose messages.
import type { Ledger } from "../../ledger/Ledger.ts"
import { noOwner, type Owner } from "../../ledger/Owner.ts"
import { ownerOfMember } from "./Member.ts"
import type { Member, Members } from "./Members.ts"

/** While the members stay the same, each review looks at this many of them. */
const comparedAtOnce = 8

export class Payer {
  /** A queue without a member on this node keeps its last owner. */
  owner: Owner = noOwner
  private member: Member | undefined = undefined
  private reviewed: ReadonlyArray<Member> = []
  private turn = 0

  /** `charged` is the number of bytes that the present owner holds for this queue. */
  review({ list }: Members, ledger: Ledger, charged: number): void {
    const held = (owner: Owner) => ledger.held.queued_bytes.of(owner) - (owner === this.owner ? charged : 0)
    const left = (owner: Owner) => ledger.quotaOf("queued_bytes", owner) - held(owner)
    const isBetter = (one: Owner, other: Owner) =>
      left(one) === left(other) ? held(one) < held(other) : left(one) > left(other)
    const isNew = list !== this.reviewed
    this.reviewed = list
    let best = isNew ? list.find((one) => one === this.member) : this.member
    for (let count = Math.min(list.length, isNew ? Infinity : comparedAtOnce); count > 0; count--) {
      const member = list[this.turn++ % list.length]
      if (best === undefined || isBetter(payerOf(member), payerOf(best))) best = member
    }
    this.member = best
    if (best !== undefined) this.owner = payerOf(best)
  }
}

const payerOf = (member: Member | undefined): Owner => member === undefined ? noOwner : ownerOfMember(member.subscriber)
