// The members that this node knows. It decides which of two entries about a member is newer. Pure.
// Invariant: entries applied in any order and any number of times give the same table. The greater epoch (a restart)
// wins. Within one epoch, the greater incarnation wins, which only the member itself raises. If both are equal, the
// worse status wins.
import { ascending } from "../../base/std/collections.ts"
import { fnv1a } from "../../base/std/hash.ts"
import type { MemberStatus } from "../Bus.ts"
import type { BodyReader, BodyWriter } from "../frameBody.ts"

export interface MemberEntry {
  readonly name: string
  readonly epoch: number
  readonly incarnation: number
  readonly status: MemberStatus
  /** host:port of the member's listener. "" if unknown. */
  readonly address: string
  /** For dead members and those that have left: for how long, in seconds. */
  readonly ageSeconds: number
}

export interface Member {
  readonly name: string
  epoch: number
  incarnation: number
  status: MemberStatus
  address: string
  /** When the member got this status, in ms since 1970. */
  since: number
}

const statuses: ReadonlyArray<MemberStatus> = ["alive", "suspect", "dead", "left"]
const rankOf = (status: MemberStatus): number => statuses.indexOf(status)

export const writeEntry = (writer: BodyWriter, entry: MemberEntry): void => {
  writer.text(entry.name).uint64(entry.epoch).uint32(entry.incarnation).uint8(rankOf(entry.status))
  writer.text(entry.address).uint32(entry.ageSeconds)
}

/** Throws the same errors as BodyReader, and for an unknown status. */
export const readEntry = (reader: BodyReader): MemberEntry => {
  const [name, epoch, incarnation, rank] = [reader.text(), reader.uint64(), reader.uint32(), reader.uint8()]
  const status = statuses[rank]
  if (status === undefined || name === "" || name.length > 255) throw new RangeError("an invalid entry of a member")
  return { name, epoch, incarnation, status, address: reader.text(), ageSeconds: reader.uint32() }
}

export interface Change {
  readonly member: Member
  /** Undefined if the member is new. */
  readonly before: MemberStatus | undefined
  /** True if the member was restarted or is new. */
  readonly isNewEpoch: boolean
}

type Version = Pick<Member, "epoch" | "incarnation" | "status">

export const isLater = (news: Version, known: Version): boolean =>
  news.epoch !== known.epoch
    ? news.epoch > known.epoch
    : news.incarnation !== known.incarnation
    ? news.incarnation > known.incarnation
    : rankOf(news.status) > rankOf(known.status)

export const memberOf = (
  { address, ageSeconds, epoch, incarnation, name, status }: MemberEntry,
  now: number
): Member => {
  return { name, epoch, incarnation, status, address, since: now - (isPresent({ status }) ? 0 : ageSeconds * 1000) }
}

export class MemberTable {
  readonly members = new Map<string, Member>()
  private readonly maxMembers: number
  private sorted: ReadonlyArray<string> | undefined
  private sum = 0
  /** Number of members that are alive or suspect. */
  presentCount = 0

  constructor(maxMembers: number) {
    this.maxMembers = maxMembers
  }

  get(name: string): Member | undefined {
    return this.members.get(name)
  }

  get isFull(): boolean {
    return this.members.size >= this.maxMembers
  }

  /**
   * Returns undefined if the entry is not newer than the known one. Returns "full" if it is a new member and the limit
   * is reached.
   */
  apply(news: MemberEntry, now: number): Change | "full" | undefined {
    const known = this.members.get(news.name)
    const isGone = !isPresent(news)
    if (known === undefined) {
      if (this.isFull) return "full"
      const member = memberOf(news, now)
      this.members.set(member.name, member)
      this.changed(undefined, member)
      return { member, before: undefined, isNewEpoch: true }
    }
    if (!isLater(news, known)) {
      if (known.address === "" && known.epoch === news.epoch) known.address = news.address
      return undefined
    }
    const before = { ...known }
    // If a suspected member responds and is later suspected again, its time limit starts again.
    if (known.status !== news.status || known.incarnation !== news.incarnation) {
      known.since = now - (isGone ? news.ageSeconds * 1000 : 0)
    }
    known.epoch = news.epoch
    known.incarnation = news.incarnation
    known.status = news.status
    // An address holds for one epoch. The member's first frame on a link brings the new one.
    if (news.address !== "" || before.epoch !== news.epoch) known.address = news.address
    this.changed(before, known)
    return { member: known, before: before.status, isNewEpoch: before.epoch !== news.epoch }
  }

  remove(name: string): void {
    const known = this.members.get(name)
    if (known === undefined) return
    this.members.delete(name)
    this.changed(known, undefined)
  }

  entryOf(member: Member, now: number): MemberEntry {
    const { address, epoch, incarnation, name, status } = member
    const ageSeconds = isPresent(member) ? 0 : Math.max(0, Math.floor((now - member.since) / 1000))
    return { name, epoch, incarnation, status, address, ageSeconds }
  }

  /** The names of members that are alive or suspect, in sorted order. */
  get present(): ReadonlyArray<string> {
    return this.sorted ??= [...this.members.values()].filter(isPresent).map(({ name }) => name).sort(ascending)
  }

  /** A checksum of all members that are alive or suspect. It is equal on nodes that know the same. */
  get digest(): number {
    return this.sum >>> 0
  }

  private changed(before: Member | undefined, after: Member | undefined): void {
    if (before !== undefined && isPresent(before)) {
      this.sum ^= hashOf(before)
      this.presentCount--
    }
    if (after !== undefined && isPresent(after)) {
      this.sum ^= hashOf(after)
      this.presentCount++
    }
    if ((before !== undefined && isPresent(before)) !== (after !== undefined && isPresent(after))) {
      this.sorted = undefined
    }
  }
}

export const isPresent = ({ status }: Pick<Member, "status">): boolean => status === "alive" || status === "suspect"

const hashOf = ({ epoch, incarnation, name, status }: Member): number =>
  fnv1a(`${name} ${epoch} ${incarnation} ${status}`)
