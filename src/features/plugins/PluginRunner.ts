// Runs one plugin: calls its hooks, checks what they return, and gives them their context. pluginThread.ts uses it in
// the thread of a plugin, and openInProcess.ts in the broker. Each question gets one result, unless the hook keeps the
// thread busy for ever. An asynchronous hook gets the next message of a publisher only when it has responded to the
// last one, or is late.
import { Buffer } from "node:buffer"
import { sumOf } from "../../base/std/collections.ts"
import {
  allHooks,
  callerOf,
  failed,
  type Hook,
  type HookCall,
  late,
  type MessageInput,
  type Outcome,
  type PluginStart,
  type SideEffect,
  type TimeLimits
} from "./calls.ts"
import { HookMessage } from "./HookMessage.ts"
import { type LoadedPlugin, loadPlugin, reasonOf } from "./loadPlugin.ts"
import type { Context, NewMessage } from "./PluginApi.ts"
import { isPromise, isQoS, payloadOf, readOutcome, shown, topicError } from "./readOutcome.ts"

interface Call {
  readonly question: HookCall
  readonly done: (outcome: Outcome) => void
  readonly id: number
}

export class PluginRunner {
  /** Gets the id of a call before its hook runs, and 0 when the hook has returned. */
  onRunning: ((id: number) => void) | undefined
  readonly timeLimit: TimeLimit
  readonly info: LoadedPlugin["info"]
  private readonly hooks: LoadedPlugin["hooks"]
  private readonly context: Context
  /** By client id: the messages behind one whose hook awaits something. */
  private readonly queues = new Map<string, Array<Call>>()

  private constructor({ info, hooks }: LoadedPlugin, context: Context, timeLimits: TimeLimits) {
    this.info = info
    this.hooks = hooks
    this.context = context
    this.timeLimit = new TimeLimit(timeLimits)
  }

  /** Rejects with PluginError. `file` is an absolute path. */
  static async load(start: PluginStart, sideEffect: (sideEffect: SideEffect) => void): Promise<PluginRunner> {
    return new PluginRunner(
      await loadPlugin(start.file, start.name),
      contextOf(start, sideEffect),
      start.timeLimits
    )
  }

  /** Calls `done` at once if the hook returns at once. */
  ask(question: HookCall, done: (outcome: Outcome) => void, id = 0): void {
    const call = { question, done, id }
    if (question.hook !== "onMessage") return void this.run(call)
    const caller = callerOf(question.input)
    const queue = this.queues.size === 0 ? undefined : this.queues.get(caller)
    if (queue !== undefined) queue.push(call)
    else if (!this.run(call)) this.queues.set(caller, [])
  }

  /** Returns false if the result comes later. */
  private run(call: Call): boolean {
    const { done, id, question: { hook, input } } = call
    const message = hook === "onMessage" ? input : undefined
    let outcome: Outcome | undefined
    this.onRunning?.(id)
    try {
      const argument = message === undefined ? input : new HookMessage(message, this.context.log.warning)
      const result = this.hooks.get(hook)?.(argument, this.context)
      if (isPromise(result)) this.awaitResult(call, result, message)
      else outcome = readOutcome(hook, result, message)
    } catch (error) {
      outcome = failed(reasonOf(error))
    }
    this.onRunning?.(0)
    if (outcome !== undefined) done(outcome)
    return outcome !== undefined
  }

  private awaitResult({ done, question }: Call, result: PromiseLike<unknown>, message: MessageInput | undefined): void {
    let isOver = false
    const once = (outcome: Outcome): void => {
      if (isOver) return
      isOver = true
      stop()
      done(outcome)
      if (message !== undefined) this.runQueue(callerOf(message))
    }
    const stop = this.timeLimit.start(question.hook, () => once(late))
    Promise.resolve(result).then((value) => readOutcome(question.hook, value, message)).then(
      once,
      (error: unknown) => once(failed(reasonOf(error)))
    )
  }

  private runQueue(caller: string): void {
    const queue = this.queues.get(caller) ?? []
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) if (!this.run(next)) return
    this.queues.delete(caller)
  }
}

const contextOf = (
  { maxStateBytes, node, settings, state }: PluginStart,
  sideEffect: (sideEffect: SideEffect) => void
): Context => {
  const log = (level: "info" | "warning") => (text: string) => sideEffect({ _tag: "Log", level, text: String(text) })
  return {
    node,
    settings,
    publish: (message) => sideEffect(publication(message)),
    log: { info: log("info"), warning: log("warning") },
    state: stateOf(new Map(state), maxStateBytes, sideEffect)
  }
}

const publication = ({ payload, qos = 0, retain = false, topic }: NewMessage): SideEffect => {
  const error = topicError(topic)
  const bytes = payloadOf(payload)
  if (error !== undefined) throw new TypeError(`publish: ${error}`)
  if (bytes === undefined) throw new TypeError("publish: payload is neither text, bytes nor JSON")
  if (!isQoS(qos)) throw new TypeError(`publish: qos is ${shown(qos)}`)
  return { _tag: "Publish", topic, payload: bytes, qos, retain: retain === true }
}

const stateOf = (
  values: Map<string, string>,
  maxBytes: number,
  sideEffect: (sideEffect: SideEffect) => void
): Context["state"] => {
  const sizeOf = (key: string, json: string | undefined): number =>
    json === undefined ? 0 : Buffer.byteLength(key) + Buffer.byteLength(json)
  let bytes = sumOf(values, ([key, json]) => sizeOf(key, json))
  return {
    get: (key) => {
      const json = values.get(key)
      return json === undefined ? undefined : JSON.parse(json)
    },
    set: (key, value) => {
      const json: string | undefined = JSON.stringify(value)
      if (typeof key !== "string" || json === undefined) throw new TypeError(`state: ${shown(key)} has no JSON value`)
      const after = bytes - sizeOf(key, values.get(key)) + sizeOf(key, json)
      if (after > maxBytes) throw new RangeError(`state: more than plugins.max_state (${maxBytes} bytes)`)
      if (values.get(key) === json) return
      bytes = after
      values.set(key, json)
      sideEffect({ _tag: "State", key, json })
    },
    delete: (key) => {
      const json = values.get(key)
      if (json === undefined) return
      bytes -= sizeOf(key, json)
      values.delete(key)
      sideEffect({ _tag: "State", key, json: null })
    },
    keys: () => [...values.keys()]
  }
}

const tickMillis = 2
/** A longer time between two ticks means that the thread was busy. It counts as one millisecond. */
const longestTickMillis = 5

interface Awaited {
  readonly dueAt: number
  readonly onLate: () => void
}

/**
 * Ends the calls of asynchronous hooks that wait too long. The time in which other calls keep the thread busy hardly
 * counts. Otherwise a publisher could make the calls of others late with messages that take long to check.
 */
class TimeLimit {
  /** Called every few milliseconds while calls wait and the thread is not blocked. */
  onTick: (() => void) | undefined
  private readonly limits: TimeLimits
  /** The first call of each hook is the next one that is due. */
  private readonly calls: { readonly [Name in Hook]: Set<Awaited> } = {
    onMessage: new Set(),
    onConnect: new Set(),
    onSubscribe: new Set()
  }
  private waited = 0
  private tickedAt = 0
  private timer: ReturnType<typeof setInterval> | undefined

  constructor(limits: TimeLimits) {
    this.limits = limits
  }

  /** Returns a function that stops the wait. */
  start(hook: Hook, onLate: () => void): () => void {
    if (this.timer === undefined) {
      this.tickedAt = performance.now()
      this.timer = setInterval(() => this.tick(), tickMillis)
    }
    const call = { dueAt: this.waited + longestTickMillis + this.limits[hook], onLate }
    this.calls[hook].add(call)
    return () => void this.calls[hook].delete(call)
  }

  private tick(): void {
    const now = performance.now()
    const passed = now - this.tickedAt
    this.tickedAt = now
    this.waited += passed <= longestTickMillis ? passed : 1
    this.onTick?.()
    for (const hook of allHooks) {
      for (const call of this.calls[hook]) {
        if (call.dueAt > this.waited) break
        this.calls[hook].delete(call)
        call.onLate()
      }
    }
    if (allHooks.some((hook) => this.calls[hook].size > 0)) return
    clearInterval(this.timer)
    this.timer = undefined
  }
}
