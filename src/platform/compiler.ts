// Tunes Bun's compiler. Other runtimes have no such switches.

const setPolicy = (scale: number): void => {
  if (typeof Bun !== "undefined" && "setJITPolicy" in Bun.unsafe) Bun.unsafe.setJITPolicy(scale)
}

/** For code that is needed only once: a function has to run 50 times as often. Compiling took half of a start. */
export const deferCompiler = (): void => setPolicy(50)

export const resumeCompiler = (): void => setPolicy(1)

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
