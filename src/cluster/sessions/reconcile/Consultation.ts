// After its start and after a pause of its process, a node asks its peers for the facts that it has missed. Until they
// have answered, it publishes no will, and neither resumes a session nor gives one away.
// Invariant: a consultation ends after `longestMillis`, so a node without peers still serves its clients.
import { tickMillisAt } from "../../../config/crowding.ts"
import { BodyWriter } from "../../BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type Members, type Peer, reconciles } from "../../Bus.ts"
import type { Absences } from "./Absences.ts"
import type { ReplicatedFacts } from "./ReplicatedFacts.ts"

const longestMillis = 3_000
/** Without a tick for this long, the process was paused, and its clients may have gone to other nodes. In ms. */
const pauseMillis = 1_500
/** After a pause, the sockets are read within this time, in ms. */
const rereadMillis = 200

export interface ConsultationOptions {
  readonly bus: Bus
  readonly members: Pick<Members, "status">
  readonly absences: Pick<Absences, "absent" | "missesMembers">
  readonly facts: Pick<ReplicatedFacts, "hasSentAll">
  readonly now: () => number
  /** The other nodes wait this many times as long before they suspect this one (config/crowding.ts). */
  readonly slowdown: number
}

export class Consultation implements BusPart {
  readonly kinds = [FrameKind.FactsQuestion, FrameKind.FactsAnswer]
  private readonly options: ConsultationOptions
  /** Numbers the consultations, because an answer from before a pause does not count. */
  private round = 0
  /** 0: there is no consultation. Infinity: its time runs from the next tick. */
  private endsAt = Infinity
  private tickedAt = Infinity
  private pause = { from: 0, until: -Infinity }
  private readonly answered = new Set<string>()
  /** The peers that wait for an answer, each with the number of its consultation. */
  private readonly questions = new Map<string, number>()
  private waiting: Array<() => void> = []

  constructor(options: ConsultationOptions) {
    this.options = options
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

  /** Calls `run` at once if there is no consultation. */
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

  linkDown({ name }: Peer): void {
    this.questions.delete(name)
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    const round = body.readUInt32BE(0)
    if (kind === FrameKind.FactsQuestion) return this.answer(name, round)
    if (!this.isOpen || round !== this.round) return
    this.answered.add(name)
    if (this.hasAllAnswers) this.end()
  }

  tick(now: number): void {
    this.noticePause()
    // A node without links has nobody to ask after a pause.
    this.tickedAt = this.options.bus.peers.size > 0 ? now : Infinity
    for (const [peer, round] of this.questions) this.answer(peer, round)
    if (this.endsAt === Infinity) this.endsAt = now + longestMillis
    if (this.endsAt > 0 && (now >= this.endsAt || this.hasAllAnswers)) this.end()
  }

  private get hasAllAnswers(): boolean {
    const { answered, options: { absences, bus, members } } = this
    if (answered.size === 0 && absences.missesMembers) return false
    return [...bus.peers.keys()].every((name) => answered.has(name)) &&
      [...absences.absent].every((name) => answered.has(name) || members.status(name) === "dead")
  }

  /** Sockets are read before the first tick after a pause. So each question about the consultation checks the time. */
  private noticePause(): void {
    const { bus, now, slowdown } = this.options
    if (now() - this.tickedAt < pauseMillis * slowdown) return
    // The pause may have begun up to one tick after the last tick.
    this.pause = { from: this.tickedAt + tickMillisAt(slowdown), until: now() }
    this.tickedAt = this.endsAt = Infinity
    this.round++
    this.answered.clear()
    for (const peer of bus.peers.values()) this.ask(peer)
  }

  private ask(peer: Peer): void {
    if (reconciles(peer)) this.send(peer.name, FrameKind.FactsQuestion, this.round)
    else this.answered.add(peer.name)
  }

  private answer(peer: string, round: number): void {
    if (this.options.facts.hasSentAll(peer) && this.send(peer, FrameKind.FactsAnswer, round)) {
      this.questions.delete(peer)
    } else this.questions.set(peer, round)
  }

  private send(peer: string, kind: FrameKind, round: number): boolean {
    return this.options.bus.send(peer, kind, new BodyWriter(4).uint32(round).written())
  }
}
