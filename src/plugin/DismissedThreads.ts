// Ends the former threads of one plugin. Invariant: the number of threads that do not end is limited.
import type { Worker } from "node:worker_threads"
import { canInterruptThreads } from "../platform/busyThreads.ts"

const mostRunning = 16

export class DismissedThreads {
  private readonly running = new Set<Worker>()
  private onRoom: (() => void) | undefined

  /** `progress` is the memory that the thread shares with the broker. */
  end(thread: Worker, progress: Int32Array): void {
    if (canInterruptThreads) return void thread.terminate()
    this.running.add(thread)
    thread.once("exit", () => {
      this.running.delete(thread)
      this.onRoom?.()
    })
    Atomics.store(progress, 3, 1)
    thread.postMessage(null, [])
  }

  /** Resolves when another thread may start. The result is false if too many threads still run after this time. */
  async hasRoom(millis: number): Promise<boolean> {
    if (this.running.size < mostRunning) return true
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const timer = setTimeout(() => resolve(false), millis)
    this.onRoom = () => resolve(true)
    return promise.finally(() => clearTimeout(timer))
  }
}
