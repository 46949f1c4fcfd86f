// Measures how long messages take through the broker: from the arrival of a PUBLISH to the last write to its
// subscribers, and to its PUBACK or PUBREC. It measures samples, not every message: reading the clock for each message
// would cost more than counting it. At most one message every 10 ms is measured, so the cost does not grow with the
// load, and a quiet broker still measures nearly every message. Measuring every 64th message or turn would give
// thousands of samples a second on a busy broker, and hardly one an hour on a quiet one. The times begin when the
// runtime hands over the received bytes. If the event loop was busy before that, the histogram of the event loop delay
// shows it.
import { Histogram } from "./Histogram.ts"

export interface TurnSource {
  readonly now: number
  readonly turns: number
  enqueue(task: { run(): void }): void
}

const pauseMillis = 10

export class PublishTimes {
  /** From the arrival of a PUBLISH to the last write of the turn in which its subscribers got it. */
  readonly delivered = new Histogram()
  /** From the arrival of a PUBLISH with QoS 1 or 2 to its PUBACK or PUBREC. */
  readonly acknowledged = new Histogram()
  /** The earliest time for the next sample, by the scheduler's clock. */
  dueAt = 0
  /**
   * The arrival time of the first bytes of this round, if one of their PUBLISH packets will be measured. Otherwise 0.
   */
  arrivedAt = 0
  private turn = -1
  private deliveredSince = 0

  /** Bytes have arrived, and a sample is due. */
  arrived({ turns }: TurnSource): void {
    if (turns === this.turn) return
    this.turn = turns
    this.arrivedAt = performance.now()
  }

  /** A PUBLISH is handled. Returns its arrival time if it is to be measured, otherwise 0. */
  take({ now, turns }: TurnSource): number {
    const { arrivedAt } = this
    this.arrivedAt = 0
    // The bytes of an earlier turn had no PUBLISH.
    if (turns > this.turn + 1) return 0
    this.dueAt = now + pauseMillis
    return arrivedAt
  }

  /** The message is in the mailboxes of its subscribers. */
  published(since: number, scheduler: TurnSource): void {
    if (this.deliveredSince !== 0) return
    this.deliveredSince = since
    // The subscribers are queued before this task, so they have had their turn when it runs.
    scheduler.enqueue(this)
  }

  run(): void {
    const since = this.deliveredSince
    this.deliveredSince = 0
    recordAtEndOfTurn(this.delivered, since)
  }

  /** The acknowledgement is in the output of the client. */
  onAck(since: number): void {
    recordAtEndOfTurn(this.acknowledged, since)
  }
}

/** All writes of a turn happen at its end, and microtasks run directly after it. */
const recordAtEndOfTurn = (histogram: Histogram, since: number): void =>
  queueMicrotask(() => histogram.record(performance.now() - since))
