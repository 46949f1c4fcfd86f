// Starts the threads of the program. The executable and the npm package have all modules as JavaScript in one folder,
// so each thread must be found by scripts/release/threads.ts.
import { EventEmitter } from "node:events"
import { Worker } from "node:worker_threads"

interface ThreadEvents<Message> {
  message: [message: Message]
  error: [error: unknown]
  exit: [code: number]
}

/** The part of a `Worker` that a lean thread has. */
export interface LeanThread<Message> {
  on<Name extends keyof ThreadEvents<Message>>(
    name: Name,
    listener: (...args: ThreadEvents<Message>[Name]) => void
  ): void
  postMessage(message: unknown, transfer: ReadonlyArray<ArrayBuffer>): void
  unref(): void
  /** Resolves when the thread has ended. */
  terminate(): Promise<unknown>
}

const urlOf = (startedBy: string, file: string): URL =>
  new URL(new URL(startedBy).pathname.endsWith(".ts") ? file : file.replace(/ts$/, "js"), startedBy)

/** Bun's Web Worker with the events of Node.js. */
class WebThread extends EventEmitter {
  private readonly worker: Bun.Worker
  private readonly ended: Promise<void>

  constructor(url: URL, workerData: unknown) {
    super()
    // The types of the DOM hide those of Bun.
    const worker: Bun.Worker = this.worker = Reflect.construct(globalThis.Worker, [url, { workerData }])
    worker.addEventListener("message", (event) => this.emit("message", Reflect.get(event, "data")))
    worker.addEventListener("error", ({ error, message }) => this.emit("error", error ?? new Error(message)))
    this.ended = new Promise((resolve) =>
      worker.addEventListener("close", ({ code }) => {
        this.emit("exit", code)
        resolve()
      })
    )
  }

  postMessage(message: unknown, transfer: ReadonlyArray<ArrayBuffer>): void {
    this.worker.postMessage(message, [...transfer])
  }

  ref(): void {
    this.worker.ref()
  }

  unref(): void {
    this.worker.unref()
  }

  terminate(): Promise<void> {
    this.worker.terminate()
    return this.ended
  }
}

/** An object, so that tests can give a new store the idle thread of a closed one. */
export const threads = {
  /** `file` stands beside the module `startedBy`. */
  start: (startedBy: string, file: `./${string}.ts`, workerData?: unknown): Worker =>
    new Worker(urlOf(startedBy, file), { workerData }),

  /**
   * For the threads that each broker has. On Bun such a thread takes 1.5 MiB less, because it does not set up the
   * standard streams of Node.js.
   */
  startLean: <Message>(startedBy: string, file: `./${string}.ts`, workerData?: unknown): LeanThread<Message> =>
    typeof Bun === "undefined"
      ? new Worker(urlOf(startedBy, file), { workerData })
      : new WebThread(urlOf(startedBy, file), workerData)
}
