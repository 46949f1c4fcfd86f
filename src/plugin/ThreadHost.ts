// Runs a plugin in a thread of its own. The calls of one turn of the broker go to the thread as one batch. If the
// thread does not answer in time, or ends, the running call fails. A new thread takes the other calls. Invariant: each
// call is answered once.
import { Worker } from "node:worker_threads"
import { threadUrl } from "../platform/threadUrl.ts"
import { type Call, packCalls } from "./batch.ts"
import { failed, late, type Outcome, pass, type PluginFacts, type PluginStart, type Question } from "./calls.ts"
import { PluginFault } from "./loadPlugin.ts"
import type { HostEvents, PluginHost } from "./PluginHost.ts"
import type { FromThread, ThreadData } from "./pluginThread.ts"

/** A plugin may open connections while it is loaded. */
const loadMillis = 10_000
/**
 * If a hook awaits something, the thread itself ends its calls at the time limit. The broker waits a little longer for
 * their answers.
 */
const patienceMillis = 250
/** Further calls wait for the next batch. Unpacking a much larger one would look like a thread that does not answer. */
export const callsPerBatch = 2_048

interface Asked extends Call {
  readonly done: (outcome: Outcome) => void
}

export class ThreadHost implements PluginHost {
  facts: PluginFacts = { version: "", description: "", topics: [], hooks: [] }
  readonly takesBatches = true
  private readonly start: () => PluginStart
  private readonly timeLimitMillis: number
  private readonly events: HostEvents
  private readonly calls = new Map<number, Asked>()
  private thread: Worker | undefined
  private progress = new Int32Array(new SharedArrayBuffer(8))
  private isReady = false
  /**
   * True while the thread works on a batch. Meanwhile the next batch grows, which is cheaper than many small batches.
   */
  private isBusy = false
  private isOver = false
  private isRetiring = false
  private lastId = 0
  private unsent: Array<Call> = []
  /** How many messages have come from the thread. */
  private received = 0
  private running = 0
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

  ask(question: Question, done: (outcome: Outcome) => void): void {
    if (this.isOver) return done(failed("it has ended"))
    const id = this.lastId = this.lastId % 0x3fff_ffff + 1
    if (this.calls.size === 0) this.movedAt = performance.now()
    const call = { id, question, done }
    this.calls.set(id, call)
    this.unsent.push(call)
    if (this.unsent.length === 1) queueMicrotask(() => this.send())
    this.watch ??= this.lookLater()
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
    const calls = [...this.calls.values()]
    this.calls.clear()
    for (const { done } of calls) done(failed("it has ended"))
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
        if (this.thread === thread) this.dismiss()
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
        this.unsent = [...this.calls.values()]
        this.send()
        resolve()
      })
      const ended = (reason: string): void => {
        if (this.thread !== thread) return
        if (!this.isReady) return refuse(reason)
        this.replace(failed(reason))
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
    this.thread = undefined
    this.isReady = this.isBusy = false
    // The next thread gets its own memory, because this one may still write.
    this.progress = new Int32Array(new SharedArrayBuffer(8))
    this.received = 0
    this.running = 0
    void thread?.terminate()
  }

  private send(): void {
    if (!this.isReady || this.isBusy || this.unsent.length === 0) return
    this.isBusy = true
    this.thread?.postMessage(packCalls(this.unsent.splice(0, callsPerBatch)), [])
  }

  private take({ deeds, isFree, passed, replies }: Extract<FromThread, { readonly _tag: "Done" }>): void {
    if (isFree) {
      this.isBusy = false
      this.send()
    }
    for (const deed of deeds) this.events.deed(deed)
    for (const id of passed) this.answer(id, pass)
    for (const { id, outcome } of replies) this.answer(id, outcome)
    if (this.isRetiring && this.calls.size === 0) this.end()
  }

  private answer(id: number, outcome: Outcome): void {
    const call = this.calls.get(id)
    this.calls.delete(id)
    call?.done(outcome)
  }

  /** Ends the thread. The call that ran gets `outcome`, and a new thread gets the others. */
  private replace(outcome: Outcome): void {
    const guilty = Atomics.load(this.progress, 0)
    this.dismiss()
    const call = this.calls.get(guilty) ?? this.calls.values().next().value
    if (call === undefined) this.events.crashed(outcome._tag === "Failed" ? outcome.reason : "it was late")
    else {
      this.calls.delete(call.id)
      call.done(outcome)
    }
    // The answer may have switched the plugin off.
    if (this.isOver) return
    if (this.isRetiring && this.calls.size === 0) return this.end()
    this.begin().catch((fault: unknown) => {
      if (this.isOver) return
      this.events.gone(fault instanceof Error ? fault.message : String(fault))
      this.end()
    })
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
    // If the broker has unread messages from the thread, the delay is the broker's and not the plugin's.
    if (running !== this.running || Atomics.load(this.progress, 1) !== this.received) {
      this.running = running
      this.movedAt = now
      return
    }
    const patience = running === 0 ? this.timeLimitMillis + patienceMillis : this.timeLimitMillis
    if (now - this.movedAt >= patience) this.replace(late)
  }
}
