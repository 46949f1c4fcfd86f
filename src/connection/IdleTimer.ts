// The deadlines of a connection: its client was silent for too long, or its authentication has expired. Each connection
// has one IdleTimer, and so at most one timer in the broker's wheel. The timer wakes the connection, which then checks
// which deadline has passed.
import type { Timed, Timer, TimerWheel } from "../otp/TimerWheel.ts"

export class IdleTimer {
  /** In ms, as all times here. */
  lastReceivedAt: number
  /** How long the client may be silent. */
  idleMillis: number
  /** The connection ends at this time, even if the client sends packets. */
  endsAt = Infinity
  private readonly wheel: TimerWheel<Timed>
  private readonly connection: Timed
  private timer: Timer<Timed> | undefined

  constructor(wheel: TimerWheel<Timed>, connection: Timed, now: number, idleMillis: number) {
    this.wheel = wheel
    this.connection = connection
    this.lastReceivedAt = now
    this.idleMillis = idleMillis
    this.timer = wheel.schedule(now + idleMillis, connection)
  }

  get dueAt(): number {
    return Math.min(this.lastReceivedAt + this.idleMillis, this.endsAt)
  }

  /** The timer has fired, and nobody has set it again. */
  get hasFired(): boolean {
    return this.timer !== undefined && !this.timer.active
  }

  /** Infinity stops the timer. */
  set(deadline: number): void {
    const { timer, wheel } = this
    if (deadline === Infinity) {
      if (timer !== undefined) wheel.cancel(timer)
      this.timer = undefined
    } else if (timer === undefined) this.timer = wheel.schedule(deadline, this.connection)
    else wheel.reschedule(timer, deadline)
  }

  stop(): void {
    this.set(Infinity)
  }
}
