// Tunes Bun's compiler for a node that has more workers than the machine has cores. Each worker compiles the same code,
// and no core is free for that work. Bun reads these options only from the environment, and Deno ignores them.
import { availableParallelism } from "node:os"

/** The most expensive compiler then takes a function 16 times later. */
export const compilerEnvironment = (workers: number): Readonly<Record<string, string>> =>
  workers > availableParallelism() ? { BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1024000" } : {}
