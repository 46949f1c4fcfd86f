// After its start and after a pause of its process, a node asks its peers for the connection records that it has
// missed. Until they have responded, it publishes no will, and neither resumes a session nor gives one away.
// Invariant: a resync ends after `longestMillis`, so a node without peers still serves its clients.
import { tickMillisAt } from "../../../config/crowding.ts"
import { type BusPart, FrameKind, type Peer, reconciles } from "../../Bus.ts"
import { shortFrames } from "../../requests/requestFrames.ts"
import { requestKind } from "../../requests/RequestKind.ts"
import type { ClusterContext } from "../ClusterContext.ts"
import type { Absences } from "./Absences.ts"
import type { ConnectionRecords } from "./ConnectionRecords.ts"

const longestMillis = 3_000
/** Without a tick for this long, the process was paused, and its clients may have gone to other nodes. In ms. */
const pauseMillis = 1_500
/** After a pause, the sockets are read within this time, in ms. */
const rereadMillis = 200

/** The response follows all connection records of the peer. */
const recordsRequest = requestKind<void, void>("facts", {
  frames: shortFrames(FrameKind.ConnectionsQuestion, FrameKind.ConnectionsResponse),
  // The resync ends first.
  limitMillis: 2 * longestMillis,
  isUrgent: true
})

export interface ResyncOptions extends ClusterContext {
  readonly absences: Pick<Absences, "absent" | "missesMembers">
  readonly records: Pick<ConnectionRecords, "hasSentAll">
}

export class Resync implements BusPart {
  private readonly options: ResyncOptions
  /** Numbers the resyncs, because a response from before a pause does not count. */
  private round = 0
  /** 0: there is no resync. Infinity: its time runs from the next tick. */
  private endsAt = Infinity
  private tickedAt = Infinity
  private pause = { from: 0, until: -Infinity }
  private readonly responded = new Set<string>()
  /** The responses that wait until their peers have all connection records. */
  private readonly owed = new Map<string, () => void>()
  private waiting: Array<() => void> = []

  constructor(options: ResyncOptions) {
    this.options = options
    options.requests.serveAtOnce(recordsRequest, (_, respond, peer) => this.respond(peer, respond))
  }

  get isOpen(): boolean {
    this.noticePause()
    return this.endsAt > 0
  }

  /** After a pause, the links may be broken although they look intact. */
  get followsPause(): boolean {
    return this.isOpen && this.round > 0
  }

  /** How long the data that is read now may have waited in its socket, in ms. */
  get inputAgeMillis(): number {
    this.noticePause()
    const now = this.options.now()
    return now - this.pause.until < rereadMillis ? now - this.pause.from : 0
  }

  /** Calls `run` at once if there is no resync. */
  afterwards(run: () => void): void {
    if (this.isOpen) this.waiting.push(run)
    else run()
  }

  end(): void {
    const { waiting } = this
    this.endsAt = 0
    this.waiting = []
    for (const run of waiting) run()
  }

  linkUp(peer: Peer): void {
    if (this.isOpen) this.ask(peer)
  }

  tick(now: number): void {
    this.noticePause()
    // A node without links has nobody to ask after a pause.
    this.tickedAt = this.options.bus.peers.size > 0 ? now : Infinity
    for (const [peer, respond] of this.owed) this.respond(peer, respond)
    if (this.endsAt === Infinity) this.endsAt = now + longestMillis
    if (this.endsAt > 0 && (now >= this.endsAt || this.hasAllResponses)) this.end()
  }

  private get hasAllResponses(): boolean {
    const { responded, options: { absences, bus, members } } = this
    if (responded.size === 0 && absences.missesMembers) return false
    return [...bus.peers.keys()].every((name) => responded.has(name)) &&
      [...absences.absent].every((name) => responded.has(name) || members.status(name) === "dead")
  }

  /** Sockets are read before the first tick after a pause. So each question about the resync checks the time. */
  private noticePause(): void {
    const { bus, now, slowdown } = this.options
    if (now() - this.tickedAt < pauseMillis * slowdown) return
    // The pause may have begun up to one tick after the last tick.
    this.pause = { from: this.tickedAt + tickMillisAt(slowdown), until: now() }
    this.tickedAt = this.endsAt = Infinity
    this.round++
    this.responded.clear()
    for (const peer of bus.peers.values()) this.ask(peer)
  }

  private ask(peer: Peer): void {
    if (!reconciles(peer)) return void this.responded.add(peer.name)
    const { round } = this
    this.options.requests.send(recordsRequest, peer.name, undefined, (result) => {
      if ("response" in result) this.onResponse(peer.name, round)
    })
  }

  private onResponse(peer: string, round: number): void {
    if (!this.isOpen || round !== this.round) return
    this.responded.add(peer)
    if (this.hasAllResponses) this.end()
  }

  private respond(peer: string, respond: () => void): void {
    if (!this.options.records.hasSentAll(peer)) return void this.owed.set(peer, respond)
    this.owed.delete(peer)
    respond()
  }
}
