// Tunes Bun's compiler. Other runtimes have no such switches.

const setPolicy = (scale: number): void => {
  if (typeof Bun !== "undefined" && "setJITPolicy" in Bun.unsafe) Bun.unsafe.setJITPolicy(scale)
}

/** For code that is needed only once: a function has to run 50 times as often. Compiling took half of a start. */
export const deferCompiler = (): void => setPolicy(50)

export const resumeCompiler = (): void => setPolicy(1)

/**
 * With more workers than cores, each compiles the same code, and no core is free for that. So a function has to run ten
 * times as much before the most expensive compiler optimises it. Bun reads this option only from the environment.
 */
export const compilerEnvironment = (workers: number, cores: number): Readonly<Record<string, string>> =>
  workers > cores ? { BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "640000" } : {}
