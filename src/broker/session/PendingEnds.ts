// Keeps the end of a connection ahead of the client's next connection, if the two are reported on different ways: by
// two nodes, or by two message rules. The next connection waits until the message rules have written the end, and until
// the other nodes have handled this node's messages. One round does this for all ends that have gathered.
// No wait is endless. A message rule or a node that has missed one round is not waited for until it has
// caught up.
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Timed, Timer, TimerWheel } from "../../base/otp/TimerWheel.ts"
import { SetOnce } from "../../base/std/hooks.ts"

/** How long a round waits for the rules, and then for the other nodes, in ms. */
const timeoutMillis = 1_000

/** Something that a round waits for. Returns false if there is no need. Otherwise it calls `done` in a later turn. */
export type Awaited = (done: () => void) => boolean

interface Round {
  readonly sessionIds: Array<string>
  readonly waiting: Array<() => void>
}

export class PendingEnds {
  /** The sessions of the message rules. */
  readonly rules = new SetOnce<() => ReadonlyArray<Awaited>>()
  /** The other nodes of a cluster. */
  readonly peers = new SetOnce<Awaited>()
  /** True if different rules select the starts and the ends of connections. Then a start on this node waits too. */
  areRulesSplit = false
  private readonly scheduler: Scheduler
  private readonly wheel: TimerWheel<Timed>
  /** The round of each client's latest end. */
  private readonly rounds = new Map<string, Round>()
  private isRunning = false
  private next: Round | null = null

  constructor(scheduler: Scheduler, wheel: TimerWheel<Timed>) {
    this.scheduler = scheduler
    this.wheel = wheel
  }

  /** `$SYS` or the message rules have just been told that a connection of this session has ended. */
  add(sessionId: string): void {
    if (this.peers.value === undefined && !this.areRulesSplit) return
    const round = this.next ??= { sessionIds: [], waiting: [] }
    if (this.rounds.get(sessionId) !== round) round.sessionIds.push(sessionId)
    this.rounds.set(sessionId, round)
    if (!this.isRunning) this.beginNext()
  }

  has(sessionId: string): boolean {
    return this.rounds.has(sessionId)
  }

  /** Calls `run` when the reports about this session have arrived, or at once if there are none. */
  after(sessionId: string, run: () => void): void {
    const round = this.rounds.get(sessionId)
    if (round === undefined) run()
    else round.waiting.push(run)
  }

  private beginNext(): void {
    const round = this.next
    this.next = null
    this.isRunning = round !== null
    if (round === null) return
    const peers = this.peers.value
    const awaitPeers = () => this.awaitAll(peers === undefined ? [] : [peers], () => this.finish(round))
    // `$SYS` publishes in tasks that are queued already.
    this.scheduler.enqueue({ run: () => this.awaitAll(this.rules.value?.() ?? [], awaitPeers) })
  }

  private awaitAll(all: ReadonlyArray<Awaited>, resume: () => void): void {
    let timer: Timer<Timed> | undefined
    const stopWaiting = () => {
      if (timer === undefined) return
      this.wheel.cancel(timer)
      timer = undefined
      this.scheduler.enqueue({ run: resume })
    }
    let open = 0
    const done = () => {
      if (--open === 0) stopWaiting()
    }
    for (const awaited of all) if (awaited(done)) open++
    if (open === 0) resume()
    else timer = this.wheel.schedule(this.scheduler.now + timeoutMillis, { onTimer: stopWaiting })
  }

  private finish(round: Round): void {
    for (const sessionId of round.sessionIds) if (this.rounds.get(sessionId) === round) this.rounds.delete(sessionId)
    this.beginNext()
    for (const run of round.waiting) run()
  }
}
