// The entry point of the thread of one plugin. It takes batches of calls and responds to them in batches.
// Invariant: `progress` always says which call runs, so the broker knows the cause if the thread stops responding.
import { parentPort, workerData } from "node:worker_threads"
import { canInterruptThreads, runInterruptibly } from "../../base/platform/busyThreads.ts"
import { addPriorities } from "../../base/platform/journalStream.ts"
import { type Batch, unpackCalls } from "./batch.ts"
import { longestLimit, type Outcome, ownBytes, type PluginInfo, type PluginStart, type SideEffect } from "./calls.ts"
import { PluginError, reasonOf } from "./loadPlugin.ts"
import { PluginRunner } from "./PluginRunner.ts"

export interface Reply {
  readonly id: number
  readonly outcome: Outcome
}

export interface ThreadData {
  readonly start: PluginStart
  /**
   * [0]: the id of the call that runs now, or 0. [1]: how many messages the thread has sent. [2]: grows while the thread
   * is free and waits for asynchronous hooks. [3]: the broker writes 1 if the thread has to end itself.
   */
  readonly progress: Int32Array
}

export type FromThread =
  | { readonly _tag: "Ready"; readonly info: PluginInfo }
  | { readonly _tag: "Error"; readonly reason: string }
  | {
    readonly _tag: "Done"
    /** The ids of the calls that change nothing. Most are of this kind, and numbers are cheap to send. */
    readonly passed: ReadonlyArray<number>
    readonly replies: ReadonlyArray<Reply>
    readonly sideEffects: ReadonlyArray<SideEffect>
    /** The thread has called the hooks for the whole batch, and takes the next one. */
    readonly isFree: boolean
  }

/** Results do not wait longer than this for the rest of their batch. */
const batchMillis = 5

const ownOutcome = (outcome: Outcome): Outcome =>
  outcome._tag !== "Change" || outcome.change.payload === undefined
    ? outcome
    : { ...outcome, change: { ...outcome.change, payload: ownBytes(outcome.change.payload) } }

const serve = async ({ progress, start }: ThreadData): Promise<void> => {
  const send = (message: FromThread): void => {
    Atomics.add(progress, 1, 1)
    parentPort?.postMessage(message, [])
  }
  let passed: Array<number> = []
  let replies: Array<Reply> = []
  let sideEffects: Array<SideEffect> = []
  let isDue = false
  let isBusy = false
  let flushedAt = 0
  const flush = (isFree: boolean): void => {
    flushedAt = performance.now()
    if (!isFree && passed.length === 0 && replies.length === 0 && sideEffects.length === 0) return
    send({ _tag: "Done", passed, replies, sideEffects, isFree })
    passed = []
    replies = []
    sideEffects = []
  }
  /** Sends results and side effects that occur between two batches. */
  const flushSoon = (): void => {
    if (isDue || isBusy) return
    isDue = true
    setImmediate(() => {
      isDue = false
      flush(false)
    })
  }
  addPriorities()
  // A promise that nobody awaits is a bug in one call. The thread can go on.
  process.on("unhandledRejection", (error) => {
    sideEffects.push({
      _tag: "Log",
      level: "warning",
      text: `a promise that nobody awaits has failed: ${reasonOf(error)}`
    })
    flushSoon()
  })
  let runner: PluginRunner
  try {
    runner = await PluginRunner.load(start, (sideEffect) => {
      sideEffects.push(
        sideEffect._tag === "Publish" ? { ...sideEffect, payload: ownBytes(sideEffect.payload) } : sideEffect
      )
      flushSoon()
    })
  } catch (error) {
    return send({ _tag: "Error", reason: PluginError.of(error).message })
  }
  runner.onRunning = (id) => Atomics.store(progress, 0, id)
  runner.timeLimit.onTick = () => Atomics.add(progress, 2, 1)
  const respond = (id: number, outcome: Outcome): void => {
    if (outcome._tag === "Pass") passed.push(id)
    else replies.push({ id, outcome: ownOutcome(outcome) })
    if (performance.now() - flushedAt < batchMillis) flushSoon()
    else flush(false)
  }
  // The broker notices a late call first, unless it is busy itself.
  const interruptMillis = 2 * longestLimit(runner.info, start.timeLimits) + 1_000
  parentPort?.on("message", (batch: Batch | null) => {
    if (batch === null) return process.exit()
    isBusy = true
    flushedAt = performance.now()
    const calls = unpackCalls(batch).values()
    let next = calls.next()
    const runSome = (): void => {
      for (const end = performance.now() + batchMillis; next.done !== true; next = calls.next()) {
        if (!canInterruptThreads && performance.now() > end) return
        const { id, question } = next.value
        runner.ask(question, (outcome) => respond(id, outcome), id)
      }
    }
    while (next.done !== true && Atomics.load(progress, 3) === 0) runInterruptibly(runSome, interruptMillis)
    isBusy = false
    flush(true)
  })
  send({ _tag: "Ready", info: runner.info })
}

void serve(workerData)
