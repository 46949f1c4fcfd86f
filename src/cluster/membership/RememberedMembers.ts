// The members of which gossip has said nothing since this node's start. The node knows them from its store, or from a
// peer. They are listed and counted like the others, and enter the table as dead if they stay silent. Pure.
// Invariant: no name is both here and in the table.
import { isLater, type Member, type MemberEntry, memberOf } from "./MemberTable.ts"

/** A running member has its link within this time, in ms. */
export const silentMillis = 10_000

export class RememberedMembers {
  private readonly members = new Map<string, { readonly member: Member; silentAt: number }>()

  get size(): number {
    return this.members.size
  }

  get all(): ReadonlyArray<Member> {
    return Array.from(this.members.values(), ({ member }) => member)
  }

  get(name: string): Member | undefined {
    return this.members.get(name)?.member
  }

  /** A member that was last seen alive is suspected from now on. */
  add(entry: MemberEntry, now: number): void {
    const member = memberOf(entry.status === "alive" ? { ...entry, status: "suspect" } : entry, now)
    this.members.set(entry.name, { member, silentAt: this.members.get(entry.name)?.silentAt ?? now + silentMillis })
  }

  /** True if the entry says that a member has gone, but this node has known a later life of it. */
  outdates(news: MemberEntry): boolean {
    const member = this.get(news.name)
    return member !== undefined && (news.status === "dead" || news.status === "left") && isLater(member, news)
  }

  delete(name: string): void {
    this.members.delete(name)
  }

  /** This node has not listened for this long. */
  postpone(millis: number): void {
    for (const one of this.members.values()) one.silentAt += millis
  }

  silent(now: number): ReadonlyArray<Member> {
    return [...this.members.values()].flatMap(({ member, silentAt }) => now > silentAt ? [member] : [])
  }
}
