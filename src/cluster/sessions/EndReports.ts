// Keeps the end of a connection ahead of the client's next connection on another node. `$SYS` and message rules report
// such an end. This node gives the client id away only after its rules have written their results, and after its peers
// have handled its messages. One round does this for all ends that have gathered. Owned by Takeover.
// Invariant: no wait is endless. A rule or a peer that has missed one round is not waited for until it has caught up.
import type { PendingEnds } from "../../session/Presence.ts"
import type { Sessions } from "../../session/Sessions.ts"
import type { Bus } from "../Bus.ts"

export interface EndReportsOptions {
  readonly bus: Pick<Bus, "peers">
  readonly sessions: Pick<Sessions, "ofBroker">
  readonly now: () => number
  /** How long a round waits for the rules, and then for the peers, in ms. */
  readonly patienceMillis: number
  /** Runs the task in a turn of the cluster, after all tasks that are queued now. `$SYS` publishes in such a task. */
  readonly later: (task: () => void) => void
  /** Asks the peer to confirm this number, after all current messages for it. */
  readonly askPeer: (peer: string, round: number) => void
}

interface Round {
  readonly number: number
  readonly sessionIds: Array<string>
  readonly waiting: Array<() => void>
  deadline: number
  /** The peers that have not confirmed. Null: the round still waits for the rules. */
  peers: Set<string> | null
}

export class EndReports implements PendingEnds {
  private readonly options: EndReportsOptions
  /** The round of each client's latest end. */
  private readonly rounds = new Map<string, Round>()
  /** The round that each peer has been asked for, until it confirms. */
  private readonly asked = new Map<string, number>()
  private running: Round | null = null
  private next: Round | null = null
  private count = 0

  constructor(options: EndReportsOptions) {
    this.options = options
  }

  add(sessionId: string): void {
    const round = this.next ??= { number: ++this.count, sessionIds: [], waiting: [], deadline: Infinity, peers: null }
    if (this.rounds.get(sessionId) !== round) round.sessionIds.push(sessionId)
    this.rounds.set(sessionId, round)
    if (this.running === null) this.beginNext()
  }

  has(sessionId: string): boolean {
    return this.rounds.has(sessionId)
  }

  after(sessionId: string, run: () => void): void {
    const round = this.rounds.get(sessionId)
    if (round === undefined) run()
    else round.waiting.push(run)
  }

  confirmed(peer: string, round: number): void {
    if (this.asked.get(peer) === round) this.stopAwaiting(peer)
  }

  stopAwaiting(peer: string): void {
    const { running } = this
    this.asked.delete(peer)
    if (running?.peers?.delete(peer) === true && running.peers.size === 0) this.finish(running)
  }

  tick(now: number): void {
    const { running } = this
    if (running === null || now < running.deadline) return
    if (running.peers === null) this.awaitPeers(running)
    else this.finish(running)
  }

  private beginNext(): void {
    const round = this.running = this.next
    this.next = null
    if (round !== null) this.options.later(() => this.awaitRules(round))
  }

  private awaitRules(round: Round): void {
    const { later, now, patienceMillis, sessions } = this.options
    round.deadline = now() + patienceMillis
    let open = 0
    const written = () => {
      if (--open === 0) later(() => this.awaitPeers(round))
    }
    for (const session of sessions.ofBroker()) if (session.awaitEvents(written)) open++
    if (open === 0) this.awaitPeers(round)
  }

  private awaitPeers(round: Round): void {
    if (round.peers !== null) return
    const { askPeer, bus, now, patienceMillis } = this.options
    const peers = [...bus.peers.keys()].filter((peer) => !this.asked.has(peer))
    round.deadline = now() + patienceMillis
    round.peers = new Set(peers)
    if (peers.length === 0) return this.finish(round)
    for (const peer of peers) {
      this.asked.set(peer, round.number)
      askPeer(peer, round.number)
    }
  }

  private finish(round: Round): void {
    for (const sessionId of round.sessionIds) if (this.rounds.get(sessionId) === round) this.rounds.delete(sessionId)
    this.beginNext()
    for (const run of round.waiting) run()
  }
}
