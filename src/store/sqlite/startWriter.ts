// Starts the thread of an SQLite store. It touches no file and sends nothing before its first request.
import { Effect, type Scope } from "effect"
import { type LeanThread, threads } from "../../base/platform/threads.ts"
import type { FromWriter } from "./protocol.ts"

/** Threads that no store has taken yet. */
const waiting = new Set<LeanThread<FromWriter>>()

const startThread = () => threads.startLean<FromWriter>(import.meta.url, "./writer.ts")

export const startWriter = (): LeanThread<FromWriter> => {
  const [thread = startThread()] = waiting
  waiting.delete(thread)
  return thread
}

/** Lets the thread of the next store load its code while the broker loads its own. An unused one ends with the scope. */
export const startWriterEarly: Effect.Effect<unknown, never, Scope.Scope> = Effect.acquireRelease(
  Effect.sync(() => {
    const thread = startThread()
    waiting.add(thread)
    // The store then starts another one, and reports it if that fails too.
    thread.on("error", () => waiting.delete(thread))
    thread.on("exit", () => waiting.delete(thread))
    return thread
  }),
  (thread) => waiting.delete(thread) ? Effect.promise(() => thread.terminate()) : Effect.void
)
