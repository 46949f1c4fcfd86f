// Decides how many messages, or how many bytes, one line of a group's queue may hold. The members on this node cover
// the line in turns, each from its own `queue.capacity` or `queue.max_bytes`. Plain state of one Line.
// Invariant: a member's limit counts once over all lines of all its groups.
import { Tally } from "../../ledger/Tally.ts"
import type { Subscriber } from "../../router/Route.ts"
import type { Limits, Member, Members } from "./Members.ts"

type Limit = "capacity" | "maxBytes"

/** The amount that each member covers, by line. */
const accounts: Record<Limit, WeakMap<Subscriber, Tally<Allowance | null>>> = {
  capacity: new WeakMap(),
  maxBytes: new WeakMap()
}

/** An amount of this size is not split among the members. */
const smallestPart: Record<Limit, number> = { capacity: 1, maxBytes: 64 * 1024 }

/** True if the member could cover one message in a new line. */
export const hasCapacityLeft = (member: Subscriber, { capacity }: Limits): boolean =>
  accounts.capacity.get(member)?.admits(null, 1, capacity) !== false

export class Allowance {
  private readonly limit: Limit
  private readonly members: Members
  private readonly sponsors = new Set<Tally<Allowance | null>>()
  private covered = 0
  private turn = 0
  /** True until the next `release`, so that a full line does not ask all members for each message. */
  private isExhausted = false

  constructor(limit: Limit, members: Members) {
    this.limit = limit
    this.members = members
  }

  /** Asks the members to cover `wanted`. Returns how much the line may hold. */
  request(wanted: number, isSponsor?: (member: Member) => boolean): number {
    const { limit, members: { elsewhere, floor, list } } = this
    const part = Math.max(smallestPart[limit], Math.ceil((wanted - this.covered) / list.length))
    for (let refusals = 0; this.covered < wanted && !this.isExhausted;) {
      const member = list[this.turn = (this.turn + 1) % Math.max(1, list.length)]
      const amount = Math.min(part, wanted - this.covered)
      if (member !== undefined && isSponsor?.(member) !== false && this.take(member, amount)) refusals = 0
      else this.isExhausted = ++refusals >= list.length
    }
    return Math.max(this.covered + elsewhere[limit], floor[limit])
  }

  private take({ services: { settings: { queue: limits } }, subscriber }: Member, wanted: number): boolean {
    const { limit } = this
    let account = accounts[limit].get(subscriber)
    if (account === undefined) accounts[limit].set(subscriber, account = new Tally())
    const amount = account.admits(this, wanted, limits[limit]) ? wanted : limits[limit] - account.total
    if (amount <= 0) return false
    account.add(this, amount)
    this.sponsors.add(account)
    this.covered += amount
    return true
  }

  /** Returns to the members what the line does not hold any more. */
  release(held: number): void {
    this.isExhausted = false
    for (const account of this.sponsors) {
      if (this.covered <= held) return
      this.repay(account, this.covered - held)
    }
  }

  /** The member has left the group. */
  forget(member: Subscriber): void {
    const account = accounts[this.limit].get(member)
    if (account !== undefined) this.repay(account, Infinity)
  }

  /** A sponsor that still covers something goes to the end of the list. */
  private repay(account: Tally<Allowance | null>, most: number): void {
    const amount = Math.min(most, account.of(this))
    account.add(this, -amount)
    this.covered -= amount
    this.sponsors.delete(account)
    if (account.of(this) > 0) this.sponsors.add(account)
  }
}
