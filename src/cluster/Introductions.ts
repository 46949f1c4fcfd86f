// Tells the other nodes about this node when a link comes up and after a change. They get its version, some of its
// settings and the location of its store. A part of the cluster. Only members are stored here. A member that leaves or
// is forgotten is removed.
import { type Bus, type BusPart, FrameKind, type MemberChange, type MembersListener, type Peer } from "./Bus.ts"
import * as Layout from "./Layout.ts"

/** Longest version or description that is stored, and longest value of a setting that is sent, in characters. */
const maxLength = 200
const maxValueLength = 2_000

export const Introduction = Layout.struct({
  version: Layout.shortText(maxLength),
  description: Layout.shortText(maxLength)
})
export type Introduction = Layout.Type<typeof Introduction>

/** These follow the introduction in the same frame. */
export const NodeDetails = Layout.struct({
  /** The schema of the node's store in PostgreSQL, and a random text that is stored there. "" with other engines. */
  schema: Layout.text,
  storeMark: Layout.text,
  /** For a recovery broker: the epoch of the dead node whose store it has taken. Otherwise 0. */
  replacedEpoch: Layout.uint64,
  /** The settings that should be the same on all nodes. */
  settings: Layout.map(Layout.text, Layout.uint8),
  /** True while the node hands its state over. */
  isLeaving: Layout.flag
})
export type NodeDetails = Layout.Type<typeof NodeDetails>

export interface IntroductionsOptions {
  readonly bus: Bus
  /** The version and description of this node. */
  readonly own: Introduction
}

/** Called in the cluster's turn, for other nodes. */
interface IntroductionsListener {
  /** `introduction` is undefined if the node is no longer a member. */
  onChange?(node: string, introduction: Introduction | undefined): void
  onDetails?(node: string, details: NodeDetails): void
}

const noDetails: NodeDetails = { settings: new Map(), schema: "", storeMark: "", replacedEpoch: 0, isLeaving: false }

const Frame = Layout.struct({ introduction: Introduction, details: NodeDetails })

export class Introductions implements BusPart, MembersListener {
  readonly kinds = [FrameKind.Introduction]
  /** The introductions of other nodes. */
  readonly known = new Map<string, Introduction>()
  /** The details of all nodes, this one included. */
  readonly details = new Map<string, NodeDetails>()
  private readonly options: IntroductionsOptions
  private readonly listeners: Array<IntroductionsListener> = []
  private body: Uint8Array
  /** Peers that have not got the introduction yet, because their link was full. */
  private readonly due = new Set<string>()
  /** The peers that have introduced themselves on their present link. */
  private readonly heard = new Set<string>()

  constructor(options: IntroductionsOptions) {
    this.options = options
    this.body = Frame.write({ introduction: options.own, details: noDetails })
  }

  listen(listener: IntroductionsListener): void {
    this.listeners.push(listener)
  }

  /** True for a linked peer that is known to be the member itself, and not its recovery broker. */
  isOwnProcess(name: string): boolean {
    return this.heard.has(name) && this.details.get(name)?.replacedEpoch === 0
  }

  /** Changes details of this node and tells all peers. */
  change(changed: Partial<NodeDetails>): void {
    const { peers, self } = this.options.bus
    const details = { ...noDetails, ...this.details.get(self.name), ...changed }
    const settings = new Map([...details.settings].map(([key, value]) => [key, value.slice(0, maxValueLength)]))
    this.details.set(self.name, { ...details, settings })
    this.body = Frame.write({ introduction: this.options.own, details: { ...details, settings } })
    for (const peer of peers.values()) this.linkUp(peer)
  }

  linkUp({ name }: Peer): void {
    this.due.add(name)
    this.tell(name)
  }

  linkDown({ name }: Peer): void {
    this.due.delete(name)
    this.heard.delete(name)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const { details, introduction } = Frame.read(body)
    const before = this.known.get(name)
    this.known.set(name, introduction)
    this.details.set(name, details)
    this.heard.add(name)
    if (before?.version !== introduction.version || before.description !== introduction.description) {
      for (const listener of this.listeners) listener.onChange?.(name, introduction)
    }
    for (const listener of this.listeners) listener.onDetails?.(name, details)
  }

  writable({ name }: Peer): void {
    this.tell(name)
  }

  memberChanged(name: string, status: MemberChange): void {
    if (status !== "left" && status !== "forgotten") return
    this.details.delete(name)
    if (!this.known.delete(name)) return
    for (const listener of this.listeners) listener.onChange?.(name, undefined)
  }

  private tell(name: string): void {
    if (this.due.has(name) && this.options.bus.send(name, FrameKind.Introduction, this.body)) this.due.delete(name)
  }
}
