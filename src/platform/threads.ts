// Starts the threads of the program. The executable and the npm package have all modules as JavaScript in one folder,
// so each thread must be listed in scripts/release/threads.ts.
import { Worker } from "node:worker_threads"

/** An object, so that tests can give a new store the idle thread of a closed one. */
export const threads = {
  /** `file` stands beside the module `startedBy`. */
  start: (startedBy: string, file: `./${string}.ts`, workerData?: unknown): Worker => {
    const isSource = new URL(startedBy).pathname.endsWith(".ts")
    return new Worker(new URL(isSource ? file : file.replace(/ts$/, "js"), startedBy), { workerData })
  }
}
