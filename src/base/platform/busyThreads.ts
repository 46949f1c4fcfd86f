// Ends threads whose code may be in an endless loop. Bun interrupts such a thread. Deno reports its end but lets it run,
// so there the thread has to end itself.
import { createContext, Script } from "node:vm"

export const canInterruptThreads: boolean = process.versions["deno"] === undefined

let limited: { readonly script: Script; readonly context: { run: () => void } } | undefined

/**
 * For the code of a thread. If nobody else can interrupt the thread, `run` is interrupted after this time and this
 * function throws. That costs some 70 µs for each call, and does not cover code that runs after an `await`.
 */
export const runInterruptibly = (run: () => void, millis: number): void => {
  if (canInterruptThreads) return run()
  if (limited === undefined) createContext((limited = { script: new Script("run()"), context: { run } }).context)
  limited.context.run = run
  limited.script.runInContext(limited.context, { timeout: millis })
}
