// Runs a plugin in a thread of its own. The calls of one turn of the broker go to the thread as one batch. If the
// thread does not answer in time, or ends, the call that is to blame fails. A new thread takes the other calls.
// Invariants: each call is answered once. If no thread can be started, the host tries again until it is ended.
import { Worker } from "node:worker_threads"
import type { Origin } from "../mqtt/Origin.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import { threadUrl } from "../platform/threadUrl.ts"
import { packCalls } from "./batch.ts"
import {
  failed,
  type Hook,
  late,
  type Outcome,
  pass,
  type PluginFacts,
  type PluginStart,
  type Question
} from "./calls.ts"
import { DismissedThreads } from "./DismissedThreads.ts"
import { PluginFault } from "./loadPlugin.ts"
import { OpenCalls } from "./OpenCalls.ts"
import { pauseMillis } from "./pauseMillis.ts"
import type { HostEvents, PluginHost } from "./PluginHost.ts"
import type { FromThread, ThreadData } from "./pluginThread.ts"

/** A plugin may open connections while it is loaded. */
const loadMillis = 10_000
/** A thread that is blocked outside of a call may unpack a batch, so the broker waits a little longer. */
const patienceMillis = 250

const tooMany: Outcome = {
  _tag: "Refuse",
  reason: "too many calls of this sender wait, and its input stops the plugin again and again",
  reasonCode: ReasonCode.QuotaExceeded
}

export class ThreadHost implements PluginHost {
  facts: PluginFacts = { version: "", description: "", topics: [], hooks: [] }
  readonly takesBatches = true
  private readonly start: () => PluginStart
  private readonly timeLimitMillis: number
  private readonly events: HostEvents
  private readonly calls = new OpenCalls()
  private readonly dismissed = new DismissedThreads()
  private thread: Worker | undefined
  private progress = new Int32Array(new SharedArrayBuffer(16))
  private isReady = false
  /**
   * True while the thread works on a batch. Meanwhile the next batch grows, which is cheaper than many small batches.
   */
  private isBusy = false
  private isOver = false
  private isRetiring = false
  /** True from a failed start until a thread is ready. */
  private isGone = false
  private isStarting = false
  /** The number of threads in a row that have ended before their first call. */
  private failedStarts = 0
  private nextStart: ReturnType<typeof setTimeout> | undefined
  /** How many messages have come from the thread. */
  private received = 0
  private running = 0
  private ticks = 0
  private movedAt = 0
  private watch: ReturnType<typeof setTimeout> | undefined

  private constructor(start: () => PluginStart, timeLimitMillis: number, events: HostEvents) {
    this.start = start
    this.timeLimitMillis = timeLimitMillis
    this.events = events
  }

  /** Rejects with PluginFault. `start` is called for each new thread, because the state of the plugin changes. */
  static async open(start: () => PluginStart, timeLimitMillis: number, events: HostEvents): Promise<ThreadHost> {
    const host = new ThreadHost(start, timeLimitMillis, events)
    await host.begin()
    return host
  }

  ask(question: Question, done: (outcome: Outcome) => void, origin: Origin = ""): void {
    if (this.isOver || this.isGone) return done(failed("it has ended"))
    if (this.calls.size === 0) this.movedAt = performance.now()
    if (this.calls.add(question, origin, done)) queueMicrotask(() => this.send())
    if (this.thread === undefined) this.restart()
    this.watch ??= this.lookLater()
  }

  cancel(hook: Hook): void {
    this.calls.cancel(failed("it is switched off"), hook)
  }

  retire(): void {
    this.isRetiring = true
    if (this.calls.size === 0) this.end()
  }

  end(): void {
    if (this.isOver) return
    this.isOver = true
    this.dismiss()
    clearTimeout(this.watch)
    clearTimeout(this.nextStart)
    this.calls.threadLost(0)
    this.calls.cancel(failed("it has ended"))
  }

  // --- the thread --------------------------------------------------------------------------------------------------

  private begin(): Promise<void> {
    return new Promise((resolve, reject) => {
      const data: ThreadData = { start: this.start(), progress: this.progress }
      const thread = this.thread = new Worker(
        threadUrl(import.meta.url, "./pluginThread.ts", "./plugin/pluginThread.ts"),
        {
          workerData: data
        }
      )
      thread.unref()
      const refuse = (reason: string): void => {
        clearTimeout(timer)
        this.dismiss()
        reject(new PluginFault(reason))
      }
      const timer = setTimeout(() => refuse(`it was not loaded within ${loadMillis / 1_000} seconds`), loadMillis)
      thread.on("message", (message: FromThread) => {
        if (this.thread !== thread) return
        this.received++
        this.movedAt = performance.now()
        if (message._tag === "Done") return this.take(message)
        if (message._tag === "Fault") return refuse(message.reason)
        clearTimeout(timer)
        this.facts = message.facts
        this.isReady = true
        for (const { id } of this.calls.threadReady()) this.calls.answer(id, tooMany)
        this.send()
        resolve()
      })
      const ended = (reason: string): void => {
        if (this.thread !== thread) return
        // This thread is over, so it needs no dismissal.
        this.thread = undefined
        void thread.terminate()
        if (!this.isReady) return refuse(reason)
        this.replace(failed(reason), Atomics.load(this.progress, 0))
      }
      thread.on(
        "error",
        (error: unknown) => ended(`its thread has failed: ${error instanceof Error ? error.message : error}`)
      )
      thread.on("exit", () => ended("it has ended its thread"))
    })
  }

  private dismiss(): void {
    const { thread } = this
    // Deno reports the end of a thread within `terminate`. That must not count as a crash.
    this.thread = undefined
    if (this.isReady && thread !== undefined) this.dismissed.end(thread, this.progress)
    else void thread?.terminate()
    this.isReady = this.isBusy = false
    // The next thread gets its own memory, because this one may still write.
    this.progress = new Int32Array(new SharedArrayBuffer(16))
    this.received = 0
    this.running = 0
  }

  private send(): void {
    if (!this.isReady || this.isBusy) return
    const batch = this.calls.nextBatch()
    if (batch.length === 0) return
    this.isBusy = true
    this.thread?.postMessage(packCalls(batch), [])
  }

  private take({ deeds, isFree, passed, replies }: Extract<FromThread, { readonly _tag: "Done" }>): void {
    if (isFree) {
      this.isBusy = false
      this.send()
    }
    for (const deed of deeds) this.events.deed(deed)
    for (const id of passed) this.calls.answer(id, pass)
    for (const { id, outcome } of replies) this.calls.answer(id, outcome)
    if (this.isRetiring && this.calls.size === 0) return this.end()
    this.send()
  }

  /** Ends the thread. The call that is to blame gets `outcome`, and a new thread gets the others. */
  private replace(outcome: Outcome, running: number): void {
    const wasUsed = this.calls.wereSent
    this.dismiss()
    const guilty = this.calls.threadLost(running)
    if (guilty !== undefined) this.calls.answer(guilty.id, outcome)
    else this.events.crashed(outcome._tag === "Failed" ? outcome.reason : "its thread does not answer")
    if (this.isRetiring && this.calls.size === 0) return this.end()
    if (wasUsed) this.failedStarts = 0
    // A plugin that ends by itself must not keep the broker busy with starts. The next call starts it earlier.
    if (wasUsed || this.calls.size > 0) this.restart()
    else this.restartLater()
  }

  private restart(): void {
    if (this.isOver || this.isStarting) return
    this.isStarting = true
    clearTimeout(this.nextStart)
    this.dismissed.hasRoom(loadMillis).then((hasRoom) => {
      if (!hasRoom) throw new PluginFault("too many of its former threads do not end")
      return this.isOver ? undefined : this.begin()
    }).then(() => {
      this.isStarting = false
      if (this.isGone && !this.isOver) this.events.back()
      this.isGone = false
    }, (fault: unknown) => {
      this.isStarting = false
      if (this.isOver) return
      this.isGone = true
      this.events.gone(fault instanceof Error ? fault.message : String(fault))
      this.calls.cancel(failed("it has ended"))
      if (this.isRetiring) this.end()
      else this.restartLater()
    })
  }

  private restartLater(): void {
    this.nextStart = setTimeout(() => this.restart(), pauseMillis(this.failedStarts++))
  }

  // --- time --------------------------------------------------------------------------------------------------------

  private lookLater(): ReturnType<typeof setTimeout> {
    return setTimeout(() => {
      this.watch = undefined
      if (this.isOver || this.calls.size === 0) return
      this.look()
      if (!this.isOver && this.calls.size > 0) this.watch ??= this.lookLater()
    }, Math.max(5, this.timeLimitMillis / 4))
  }

  private look(): void {
    if (!this.isReady) return
    const now = performance.now()
    const running = Atomics.load(this.progress, 0)
    const ticks = Atomics.load(this.progress, 2)
    // If the broker has unread messages from the thread, the delay is the broker's and not the plugin's.
    if (running !== this.running || ticks !== this.ticks || Atomics.load(this.progress, 1) !== this.received) {
      this.running = running
      this.ticks = ticks
      this.movedAt = now
      return
    }
    const patience = running === 0 ? this.timeLimitMillis + patienceMillis : this.timeLimitMillis
    if (now - this.movedAt >= patience) this.replace(late, running)
  }
}
