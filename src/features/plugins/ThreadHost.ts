// Runs a plugin in a thread of its own. The calls of one turn of the broker go to the thread as one batch; that is plain
// code. A fiber watches the thread. If it does not respond in time, or ends, the call that is to blame fails, and a new
// thread takes the other calls.
// Invariants: each call is completed once. If no thread can be started, the host tries again until its scope ends.
import { Deferred, Effect, Latch } from "effect"
import type { Worker } from "node:worker_threads"
import { canInterruptThreads } from "../../base/platform/busyThreads.ts"
import { threads } from "../../base/platform/threads.ts"
import type { Origin } from "../../mqtt/Message.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { packCalls } from "./batch.ts"
import {
  failed,
  type Hook,
  type HookCall,
  late,
  longestLimit,
  type Outcome,
  pass,
  type PluginInfo,
  type PluginStart,
  type TimeLimits
} from "./calls.ts"
import { type HostEvents, pluginBackoffMillis, type PluginHost } from "./HostedPlugin.ts"
import { PluginError } from "./loadPlugin.ts"
import { OpenCalls } from "./OpenCalls.ts"
import type { FromThread, ThreadData } from "./pluginThread.ts"

/** A plugin may open connections while it is loaded. */
const loadMillis = 10_000
/** A thread that is blocked outside of a call may unpack a batch, so the broker waits a little longer. */
const graceMillis = 250

const tooMany: Outcome = {
  _tag: "Refuse",
  reason: "too many calls of this sender wait, and its input stops the plugin again and again",
  reasonCode: ReasonCode.QuotaExceeded,
  isUndecided: true
}

const maxRunning = 16

/** Ends the former threads of one plugin. Invariant: the number of threads that do not end is limited. */
class DismissedThreads {
  /** Open while another thread may start. */
  readonly hasRoom = Latch.makeUnsafe(true)
  private running = 0

  /** `progress` is the memory that the thread shares with the broker. */
  end(thread: Worker, progress: Int32Array): void {
    if (canInterruptThreads) return void thread.terminate()
    if (++this.running >= maxRunning) this.hasRoom.closeUnsafe()
    thread.once("exit", () => {
      if (--this.running < maxRunning) this.hasRoom.openUnsafe()
    })
    Atomics.store(progress, 3, 1)
    thread.postMessage(null, [])
  }
}

interface ThreadFailure {
  readonly outcome: Outcome
  /** The id of the call that ran at that moment, or 0. */
  readonly running: number
}

const withinLoadTime = (reason: string) =>
  Effect.timeoutOrElse({ duration: loadMillis, orElse: () => Effect.fail(new PluginError(reason)) })

export class ThreadHost implements PluginHost {
  info: PluginInfo = { version: "", description: "", topics: [], hooks: [], isOptional: false }
  readonly takesBatches = true
  private readonly start: () => PluginStart
  private readonly events: Partial<HostEvents>
  private readonly calls = new OpenCalls()
  private readonly dismissed = new DismissedThreads()
  /** Opens with a call. The fiber closes it when it finds none, so most calls wake nobody. */
  private readonly hasCalls = Latch.makeUnsafe(false)
  private readonly isIdle = Latch.makeUnsafe(true)
  readonly drained = this.isIdle.await
  private thread: Worker | undefined
  private threadEnded = Deferred.makeUnsafe<ThreadFailure>()
  private progress = new Int32Array(new SharedArrayBuffer(16))
  private isReady = false
  /**
   * True while the thread works on a batch. Meanwhile the next batch grows, which is cheaper than many small batches.
   */
  private isBusy = false
  /** True from a failed start until a thread is ready, and after the end of the scope. */
  private isGone = false
  /** How many messages have come from the thread. */
  private received = 0
  private movedAt = 0

  private constructor(start: () => PluginStart, events: Partial<HostEvents>) {
    this.start = start
    this.events = events
  }

  /** `start` is called for each new thread, because the state of the plugin changes. */
  static readonly open = Effect.fnUntraced(function* (start: () => PluginStart, events: Partial<HostEvents> = {}) {
    const host = new ThreadHost(start, events)
    yield* Effect.addFinalizer(() => Effect.sync(() => host.giveUp()))
    yield* host.startThread()
    yield* Effect.forkScoped(host.keepRunning(start().timeLimits))
    return host
  })

  // --- calls -------------------------------------------------------------------------------------------------------

  ask(question: HookCall, done: (outcome: Outcome) => void, origin: Origin = ""): void {
    if (this.isGone) return done(failed("it has ended"))
    if (this.calls.size === 0) {
      this.movedAt = performance.now()
      this.isIdle.closeUnsafe()
      this.hasCalls.openUnsafe()
    }
    if (this.calls.add(question, origin, done)) queueMicrotask(() => this.send())
  }

  cancel(hook: Hook): void {
    this.calls.cancel(failed("it is switched off"), hook)
  }

  private send(): void {
    if (!this.isReady || this.isBusy) return
    const batch = this.calls.nextBatch()
    if (batch.length === 0) return
    this.isBusy = true
    this.thread?.postMessage(packCalls(batch), [])
  }

  private take({ sideEffects, isFree, passed, replies }: Extract<FromThread, { readonly _tag: "Done" }>): void {
    if (isFree) {
      this.isBusy = false
      this.send()
    }
    for (const sideEffect of sideEffects) this.events.sideEffect?.(sideEffect)
    for (const id of passed) this.calls.complete(id, pass)
    for (const { id, outcome } of replies) this.calls.complete(id, outcome)
    if (this.calls.size === 0) this.isIdle.openUnsafe()
    else this.send()
  }

  // --- threads -----------------------------------------------------------------------------------------------------

  private keepRunning(limits: TimeLimits): Effect.Effect<never> {
    return Effect.gen({ self: this }, function* () {
      for (let retries = 0;;) {
        const loss = yield* Effect.raceFirst(Deferred.await(this.threadEnded), this.untilLate(limits))
        const wasUsed = this.calls.wereSent
        this.blame(loss)
        if (wasUsed) retries = 0
        // A plugin that ends by itself must not keep the broker busy with starts. The next call starts it earlier.
        else yield* Effect.timeoutOption(this.untilCalled(), pluginBackoffMillis(retries++))
        while (!(yield* this.restart())) yield* Effect.sleep(pluginBackoffMillis(retries++))
      }
    })
  }

  /** Finishes when the thread has loaded the plugin. */
  private startThread(): Effect.Effect<void, PluginError> {
    const workerData: ThreadData = { start: this.start(), progress: this.progress }
    const start = () => threads.start(import.meta.url, "./pluginThread.ts", workerData)
    return Effect.try({ try: start, catch: PluginError.of }).pipe(
      Effect.flatMap((thread) => Effect.callback<void, PluginError>((resume) => this.follow(thread, resume))),
      withinLoadTime(`it was not loaded within ${loadMillis / 1_000} seconds`)
    )
  }

  private follow(thread: Worker, loaded: (result: Effect.Effect<void, PluginError>) => void): void {
    this.thread = thread
    this.threadEnded = Deferred.makeUnsafe()
    thread.unref()
    thread.on("message", (message: FromThread) => {
      if (this.thread !== thread) return
      this.received++
      this.movedAt = performance.now()
      if (message._tag === "Done") return this.take(message)
      if (message._tag === "Error") return loaded(Effect.fail(new PluginError(message.reason)))
      this.info = message.info
      this.isReady = true
      for (const { id } of this.calls.threadReady()) this.calls.complete(id, tooMany)
      this.send()
      loaded(Effect.void)
    })
    const ended = (reason: string): void => {
      if (this.thread !== thread) return
      // This thread is over, so it needs no dismissal.
      this.thread = undefined
      void thread.terminate()
      if (!this.isReady) return loaded(Effect.fail(new PluginError(reason)))
      this.isReady = false
      const running = Atomics.load(this.progress, 0)
      Deferred.doneUnsafe(this.threadEnded, Effect.succeed({ outcome: failed(reason), running }))
    }
    thread.on("error", (error: unknown) => ended(`its thread has failed: ${PluginError.of(error).message}`))
    thread.on("exit", () => ended("it has ended its thread"))
  }

  /** Returns false if no thread could be started. */
  private restart(): Effect.Effect<boolean> {
    return this.dismissed.hasRoom.await.pipe(
      withinLoadTime("too many of its former threads do not end"),
      Effect.flatMap(() => this.startThread()),
      Effect.match({
        onSuccess: () => {
          if (this.isGone) this.events.back?.()
          this.isGone = false
          return true
        },
        onFailure: ({ message }) => {
          this.events.gone?.(message)
          this.giveUp()
          return false
        }
      })
    )
  }

  /** Ends the thread. The call that is to blame fails, and the others wait for a new thread. */
  private blame({ outcome, running }: ThreadFailure): void {
    this.dismiss()
    const guilty = this.calls.threadLost(running)
    if (guilty !== undefined) this.calls.complete(guilty.id, outcome)
    else this.events.crashed?.(outcome._tag === "Failed" ? outcome.reason : "its thread does not respond")
    if (this.calls.size === 0) this.isIdle.openUnsafe()
  }

  /** Ends the thread. All calls fail, and so do those that follow. */
  private giveUp(): void {
    this.isGone = true
    this.dismiss()
    this.calls.threadLost(0)
    this.calls.cancel(failed("it has ended"))
    this.isIdle.openUnsafe()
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
  }

  // --- time --------------------------------------------------------------------------------------------------------

  private untilCalled(): Effect.Effect<void> {
    return Effect.suspend(() => {
      if (this.calls.size > 0) return Effect.void
      this.hasCalls.closeUnsafe()
      this.isIdle.openUnsafe()
      return this.hasCalls.await
    })
  }

  /** Finishes when calls wait and the thread has made no progress for too long. */
  private untilLate(limits: TimeLimits): Effect.Effect<ThreadFailure> {
    return Effect.gen({ self: this }, function* () {
      for (let before = { running: 0, ticks: 0 };;) {
        yield* this.untilCalled()
        yield* Effect.sleep(Math.max(5, limits.onMessage / 4))
        if (this.calls.size === 0) continue
        const running = Atomics.load(this.progress, 0)
        const ticks = Atomics.load(this.progress, 2)
        // If the broker has unread messages from the thread, the delay is the broker's and not the plugin's.
        if (running !== before.running || ticks !== before.ticks || Atomics.load(this.progress, 1) !== this.received) {
          before = { running, ticks }
          this.movedAt = performance.now()
        }
        const hook = this.calls.hookOf(running)
        const timeoutMillis = hook === undefined ? longestLimit(this.info, limits) + graceMillis : limits[hook]
        if (performance.now() - this.movedAt >= timeoutMillis) return { outcome: late, running }
      }
    })
  }
}
