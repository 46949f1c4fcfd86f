// Ends the former threads of one plugin. Invariant: the number of threads that do not end is limited.
import { Latch } from "effect"
import type { Worker } from "node:worker_threads"
import { canInterruptThreads } from "../platform/busyThreads.ts"

const mostRunning = 16

export class DismissedThreads {
  /** Open while another thread may start. */
  readonly hasRoom = Latch.makeUnsafe(true)
  private running = 0

  /** `progress` is the memory that the thread shares with the broker. */
  end(thread: Worker, progress: Int32Array): void {
    if (canInterruptThreads) return void thread.terminate()
    if (++this.running >= mostRunning) this.hasRoom.closeUnsafe()
    thread.once("exit", () => {
      if (--this.running < mostRunning) this.hasRoom.openUnsafe()
    })
    Atomics.store(progress, 3, 1)
    thread.postMessage(null, [])
  }
}
