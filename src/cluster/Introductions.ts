// Tells the other nodes the version and description of this node when a link comes up, so that every node knows them
// for all members. A part of the cluster.
// Invariant: only members are stored here. A member that leaves or is forgotten is removed.
import { BodyReader } from "./BodyReader.ts"
import { BodyWriter } from "./BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type MembersListener, type MemberStatus, type Peer } from "./Bus.ts"

export interface Introduction {
  readonly version: string
  readonly description: string
}

export interface IntroductionsOptions {
  readonly bus: Bus
  /** The version and description of this node. */
  readonly own: Introduction
}

/** Longest version or description that is stored, in characters. */
const mostLength = 200

export class Introductions implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Introduction]
  /** The introductions of other nodes. */
  readonly known = new Map<string, Introduction>()
  /** Called in the cluster's turn. `introduction` is undefined if the node is no longer a member. */
  onChange: (node: string, introduction: Introduction | undefined) => void = () => {}
  private readonly bus: Bus
  private readonly body: Uint8Array
  /** Peers that have not got the introduction yet, because their link was full. */
  private readonly due = new Set<string>()

  constructor({ bus, own: { description, version } }: IntroductionsOptions) {
    this.bus = bus
    this.body = new BodyWriter().text(version).text(description).written()
  }

  linkUp({ name }: Peer): void {
    this.due.add(name)
    this.tell(name)
  }

  linkDown({ name }: Peer): void {
    this.due.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    const introduction = { version: short(reader.text()), description: short(reader.text()) }
    this.known.set(name, introduction)
    this.onChange(name, introduction)
  }

  writable({ name }: Peer): void {
    this.tell(name)
  }

  memberChanged(name: string, status: MemberStatus | "forgotten"): void {
    if (status !== "left" && status !== "forgotten") return
    if (this.known.delete(name)) this.onChange(name, undefined)
  }

  private tell(name: string): void {
    if (this.due.has(name) && this.bus.send(name, FrameKind.Introduction, this.body)) this.due.delete(name)
  }
}

const short = (text: string): string => text.slice(0, mostLength)
