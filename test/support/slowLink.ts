// A slow link on the clock of a broker. That clock stands still, and each byte through the relay moves it on. So minutes
// of a transfer take a second, and no time limit passes because the machine is slow.
import { setImmediate as nextTurn } from "node:timers/promises"
import { onTestFinished } from "vitest"
import type { Broker } from "../../src/app/Broker.ts"
import { jumpClock } from "./jumpClock.ts"
import { type Direction, Relay } from "./Relay.ts"
import { advanceClock, stopClock } from "./stopClock.ts"

export const slowBytesPerSecond = 16_000

export class SteppedClock {
  private readonly broker: Broker

  /** The clock runs again at the end of the test. */
  constructor(broker: Broker) {
    this.broker = broker
    jumpClock(broker, 0)
    onTestFinished(stopClock(broker))
  }

  get now(): number {
    return this.broker.services.scheduler.refresh()
  }

  step(millis: number): void {
    advanceClock(this.broker, millis)
    this.broker.services.wheel.advance(this.now, (timed) => timed.onTimer())
  }

  /** Lets seconds pass, one at a time, until the condition holds. Returns their number, or Infinity after `most`. */
  async secondsUntil(holds: () => boolean, most: number): Promise<number> {
    for (let seconds = 0; seconds <= most; seconds++) {
      for (let turn = 0; turn < 4; turn++) await nextTurn()
      if (holds()) return seconds
      this.step(1_000)
    }
    return Infinity
  }
}

/** Only the bytes in the direction `slow` take time. */
export const slowLink = async (clock: SteppedClock, target: number, slow: Direction): Promise<Relay> => {
  const relay = await Relay.start(target, {
    bytesPerSecond: 2_000_000,
    watch: (chunk, direction) => direction === slow && clock.step(chunk.length * 1000 / slowBytesPerSecond)
  })
  onTestFinished(() => relay.close())
  return relay
}
