// Looks at all bridges once a second: it measures how many messages they carry, and warns when their queues fill up.
import { Actor } from "../otp/Actor.ts"
import type { Scheduler } from "../otp/Scheduler.ts"
import type { Timed, Timer, TimerWheel } from "../otp/TimerWheel.ts"
import type { Bridge } from "./Bridge.ts"

export interface BridgeWatchParts {
  readonly scheduler: Scheduler
  readonly wheel: TimerWheel<Timed>
  readonly bridges: () => Iterable<Bridge>
  /** Called after each look. */
  readonly onLook: () => void
}

const everyMillis = 1_000

export class BridgeWatch extends Actor implements Timed {
  private readonly parts: BridgeWatchParts
  private timer: Timer<Timed> | undefined

  constructor(parts: BridgeWatchParts) {
    super("bridge watch", parts.scheduler)
    this.parts = parts
    this.setTimer()
  }

  onTimer(): void {
    this.wake()
  }

  protected receive(): void {
    if (this.timer?.active === true) return
    this.setTimer()
    for (const bridge of this.parts.bridges()) bridge.measure(this.scheduler.now)
    this.parts.onLook()
  }

  protected override restarted(): void {
    this.setTimer()
  }

  protected override closed(): void {
    if (this.timer !== undefined) this.parts.wheel.cancel(this.timer)
  }

  private setTimer(): void {
    this.timer = this.parts.wheel.schedule(this.scheduler.refresh() + everyMillis, this)
  }
}
