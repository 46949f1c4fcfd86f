// Tunes Bun's compiler for a node that has more workers than the machine has cores. Each worker compiles the same code,
// and no core is free for that work. Bun reads these options only from the environment, and Deno ignores them.
import { availableParallelism } from "node:os"

/** With these options, a function has to run 16 times as much before the most expensive compiler optimises it. */
export const compilerEnvironment = (workers: number): Readonly<Record<string, string>> =>
  workers > availableParallelism() ? { BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1024000" } : {}
