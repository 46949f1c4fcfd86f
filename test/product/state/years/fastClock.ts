// Replaces the clocks and timers of a broker's main thread with virtual ones, and lets
// the machine have 256 MiB. Virtual time advances only while the event loop runs, and never past a timer. So a busy
// machine slows the broker down, but is no overload and no time-out for it.
import { createRequire } from "node:module"

const real = { setInterval, setImmediate }
const bootedAt = Number(process.env["BOOTED_AT"])
const timers = new Set<VirtualTimer>()
let now = 0

class VirtualTimer {
  dueAt = 0
  readonly run: () => void
  private readonly millis: number

  constructor(callback: () => void, millis: number, repeats: boolean) {
    this.millis = Math.max(1, millis || 0)
    this.run = () => {
      if (repeats) this.refresh()
      callback()
    }
    this.refresh()
  }

  refresh(): this {
    this.dueAt = now + this.millis
    timers.add(this)
    return this
  }

  ref = () => this
  unref = () => this
}

const nextDueAt = (): number => Math.min(...[...timers].map(({ dueAt }) => dueAt))

const advanceTo = (time: number): void => {
  now = Math.max(now, time)
  const due = [...timers].filter(({ dueAt }) => dueAt <= now).sort((one, other) => one.dueAt - other.dueAt)
  for (const timer of due) if (timers.delete(timer)) timer.run()
}

/** Each timer that is due fires once, as after a suspend. */
export const jump = (millis: number): void => advanceTo(now + millis)

/** Fires each timer on time, without waiting. `settled` runs before each step. */
export const hurry = async (millis: number, settled: () => unknown): Promise<void> => {
  for (const end = now + millis; now < end;) {
    await new Promise((resolve) => real.setImmediate(resolve))
    await settled()
    advanceTo(Math.min(end, nextDueAt()))
  }
}

const start = (repeats: boolean) => (callback, millis, ...args) =>
  new VirtualTimer(() => callback(...args), millis, repeats)
const clear = (timer) => void timers.delete(timer)
Object.assign(globalThis, {
  setTimeout: start(false),
  setInterval: start(true),
  clearTimeout: clear,
  clearInterval: clear
})
performance.now = () => now
Date.now = () => bootedAt + Math.floor(now)
real.setInterval(() => advanceTo(Math.min(now + 4, nextDueAt())), 4)
createRequire(import.meta.url)("node:os").totalmem = () => 256 * 2 ** 20
