// A roster is a set without an order. It suits objects that exist once for each client, because it takes 8 bytes for
// each member. A `Set` or `Map` of Bun takes 40 to 200, because its table grows fourfold.
// Invariant: a member is in one roster at most, and its `position` is its index there.

export interface RosterMember {
  /** Only the roster sets this. */
  position: number
}

export class Roster<Member extends RosterMember> implements Iterable<Member> {
  private members: Array<Member> = []

  get size(): number {
    return this.members.length
  }

  has(member: Member): boolean {
    return this.members[member.position] === member
  }

  add(member: Member): void {
    member.position = this.members.push(member) - 1
  }

  /** The last member takes the free position. */
  delete(member: Member): void {
    if (!this.has(member)) return
    const last = this.members.pop() as Member
    if (last === member) return
    last.position = member.position
    this.members[last.position] = last
  }

  clear(): void {
    this.members = []
  }

  /** Iterates over a copy, so members may come and go meanwhile. */
  [Symbol.iterator](): Iterator<Member> {
    return this.members.slice().values()
  }
}
