// Keeps the order of a publisher that has changed nodes while this node was down (a k-way merge). Its messages wait in
// several outboxes, each with a stamp of the hybrid clock. So after its start, this node pulls the outboxes page by page
// and delivers the runs by their stamps. Meanwhile its own clients' messages wait. A part of the cluster.
// Invariant: a run is delivered only if each other peer has a later run here, or has had nothing left after this run had
// arrived. A peer that fails leaves the merge, and sends as usual from the last position that was delivered.
import type { Hooks, PublishGate } from "../../broker/publish/MessageHooks.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import type { PeerRequests } from "../requests/PeerRequests.ts"
import { requestKind } from "../requests/RequestKind.ts"
import type { Forwarder } from "./Forwarder.ts"
import { Page, readPosition } from "./forwardFrames.ts"

export interface BacklogMergeOptions {
  readonly bus: Bus
  readonly forwarder: Pick<Forwarder, "onMessages" | "pulled" | "stopPulling" | "stream" | "wake">
  readonly requests: Pick<PeerRequests, "send" | "serveAtOnce">
  /** True if a member has no link, and is not known to be dead. */
  readonly missesMember: () => boolean
  /** See config/crowding.ts. */
  readonly slowdown: number
  readonly onSkipped: (peer: string, reason: string) => void
}

/** A peer may keep a new link closed for 3 s (routes/KnownMembers.ts). */
const nextPage = requestKind<void, Page>("outbox page", { response: Page, limitMillis: 4_000 })
/** A running member has its link within this time, in ms. */
const linkMillis = 2_000
/** After this time the peers send the rest as usual, in ms. */
const longestMillis = 30_000

export class BacklogMerge implements BusPart, PublishGate {
  readonly kinds = [FrameKind.Pulling]
  private readonly options: BacklogMergeOptions
  /** Set while the merge runs. */
  private hooks: Hooks | undefined
  /** The runs of each peer that are not delivered yet, the next one last. */
  private readonly pages = new Map<string, Array<Page[number]>>()
  private readonly asked = new Set<string>()
  /** The rounds of pulls before the next delivery. A response with runs makes one more due. */
  private roundsDue = 0
  private startedAt: number | undefined
  private awaitsLinks = true
  private readonly publishers = new Set<() => void>()
  held: object | undefined

  constructor(options: BacklogMergeOptions) {
    const { forwarder, requests } = this.options = options
    requests.serveAtOnce(nextPage, (_, respond, peer) => {
      forwarder.stream(peer).onPull(respond)
      forwarder.wake()
    })
  }

  /** Call this before the first link is up. */
  begin(hooks: Hooks): void {
    this.hooks = hooks
    hooks.gate = this
  }

  whenOpen(done: () => void): () => void {
    this.held = undefined
    this.publishers.add(done)
    return () => this.publishers.delete(done)
  }

  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const { forwarder } = this.options
    const stream = forwarder.stream(name)
    stream.isPulled = body.length === 0
    if (!stream.isPulled) stream.onPosition(readPosition(body))
    forwarder.wake()
  }

  /** The frame has to precede the forwarder's position. */
  linkUp({ name }: Peer): void {
    if (this.hooks === undefined) return
    this.options.bus.send(name, FrameKind.Pulling, new Uint8Array(0))
    this.options.forwarder.pulled.add(name)
    this.pages.set(name, [])
    // The first response may take seconds, and the other outboxes grow meanwhile.
    this.roundsDue = 2
  }

  linkDown({ name }: Peer): void {
    this.options.forwarder.pulled.delete(name)
    this.pages.delete(name)
  }

  tick(now: number): void {
    this.release()
    if (this.hooks === undefined) return
    const age = (now - (this.startedAt ??= now)) / this.options.slowdown
    this.awaitsLinks = age < linkMillis
    for (const peer of age < longestMillis ? [] : this.pages.keys()) this.skip(peer, "the merge takes too long")
    this.round()
  }

  /** Asks each peer whose page is used up, and calls itself when all have responded. */
  private round(): void {
    const { hooks, options: { missesMember, requests, slowdown }, pages } = this
    if (hooks === undefined || this.asked.size > 0 || (this.awaitsLinks && missesMember())) return
    if (this.roundsDue > 0) this.roundsDue--
    else if (!this.deliver()) return this.end(hooks)
    const empty = [...pages].filter(([, runs]) => runs.length === 0)
    if (empty.length === 0) return this.round()
    for (const [peer] of empty) this.asked.add(peer)
    for (const [peer, runs] of empty) {
      requests.send({ ...nextPage, limitMillis: nextPage.limitMillis * slowdown }, peer, undefined, (result) => {
        this.asked.delete(peer)
        // The other parts may not know of a broken link yet. So the next tick goes on.
        if ("error" in result) return this.skip(peer, result.reason)
        runs.push(...result.response.toReversed())
        if (runs.length > 0) this.roundsDue ||= 1
        this.round()
      })
    }
  }

  /** Delivers runs until one page is used up. Returns false if there is none. */
  private deliver(): boolean {
    const heads = [...this.pages].filter(([, runs]) => runs.length > 0)
    const stampOf = ([, runs]: (typeof heads)[number]) => runs.at(-1)?.stamp ?? 0
    while (heads.length > 0) {
      const [peer, runs] = heads.reduce((first, head) => stampOf(head) < stampOf(first) ? head : first)
      const run = runs.pop()
      if (run !== undefined) this.options.forwarder.onMessages(peer, run.body)
      if (runs.length === 0) return true
    }
    return false
  }

  private end(hooks: Hooks): void {
    hooks.gate = null
    this.hooks = undefined
    this.pages.clear()
    this.release()
    for (const done of this.publishers) done()
    this.publishers.clear()
  }

  private skip(peer: string, reason: string): void {
    if (this.pages.delete(peer)) this.options.onSkipped(peer, reason)
  }

  /** Peers that have left the merge send as usual again. */
  private release(): void {
    const { forwarder } = this.options
    for (const peer of forwarder.pulled) if (!this.pages.has(peer)) forwarder.stopPulling(peer)
  }
}
