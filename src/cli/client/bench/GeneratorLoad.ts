// Finds out whether the load generator, rather than the broker, limited a measurement. That is so if the generator used
// its whole processor core, or other programs kept it waiting.
import { performance } from "node:perf_hooks"

const tickMillis = 20
const fullCore = 0.9
const lateMillis = 10

export class GeneratorLoad {
  private readonly startedAt = performance.now()
  private readonly cpuBefore = process.cpuUsage()
  private readonly timer: ReturnType<typeof setInterval>
  private lastTick = performance.now()
  private ticks = 0
  private late = 0

  constructor() {
    this.timer = setInterval(() => {
      const now = performance.now()
      this.late += Math.max(0, now - this.lastTick - tickMillis)
      this.lastTick = now
      this.ticks++
    }, tickMillis)
  }

  /** `cores` is the average number of cores that the generator used. */
  stop(): { readonly cores: number; readonly limit: "none" | "core" | "machine" } {
    clearInterval(this.timer)
    const { system, user } = process.cpuUsage(this.cpuBefore)
    const cores = (system + user) / 1000 / (performance.now() - this.startedAt)
    const isLate = this.late / Math.max(1, this.ticks) > lateMillis
    return { cores, limit: cores > fullCore ? "core" : isLate ? "machine" : "none" }
  }
}
