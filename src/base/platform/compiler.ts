// Tunes Bun's compiler. Other runtimes have no such switches.

const setPolicy = (scale: number): void => {
  if (typeof Bun !== "undefined" && "setJITPolicy" in Bun.unsafe) Bun.unsafe.setJITPolicy(scale)
}

/** For code that is needed only once: a function has to run 50 times as often. Compiling took half of a start. */
export const deferCompiler = (): void => setPolicy(50)

export const resumeCompiler = (): void => setPolicy(1)

/** On a quiet node a function has to run this many times as often. Its compiled code would take 10 MiB. */
const quietScale = 300
/** The shortest time over which the load is measured, in ms. */
export const loadWindowMillis = 50
/** A quiet process uses at most this share of one core, and this much CPU time more in a burst, in ms. */
const quietShare = 0.05
const burstMillis = 200

export const cpuMillis = (): number => {
  const { system, user } = process.cpuUsage()
  return (system + user) / 1000
}

/** Defers the compiler of this thread while the process uses little CPU time. Code that is compiled stays so. */
export class CompilerPacer {
  private lookedAt = performance.now()
  private used = cpuMillis()
  /** A leaky bucket of CPU time. */
  private excess = 0
  private isBusy = false

  constructor() {
    setPolicy(quietScale)
  }

  /** Call this regularly while the thread works. */
  look(): void {
    const now = performance.now()
    if (now - this.lookedAt < loadWindowMillis) return
    const used = cpuMillis()
    const excess = this.excess + used - this.used - (now - this.lookedAt) * quietShare
    this.excess = Math.max(0, Math.min(burstMillis, excess))
    const isBusy = this.isBusy ? excess > 0 : excess >= burstMillis
    if (isBusy !== this.isBusy) setPolicy(isBusy ? 1 : quietScale)
    this.isBusy = isBusy
    this.lookedAt = now
    this.used = used
  }
}

/** Bun's default for how much a function has to run before the most expensive compiler optimises it. */
const usualThreshold = 64_000
const maxFactor = 10

/**
 * With more workers than cores, each compiles the same code, and no core is free for that. So the threshold grows with
 * the number of workers for each core. Bun reads this option only from the environment.
 */
export const compilerEnvironment = (workers: number, cores: number): Readonly<Record<string, string>> => {
  const factor = Math.min(maxFactor, Math.ceil(workers / cores))
  return factor > 1 ? { BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: String(usualThreshold * factor) } : {}
}
