// The pending calls to the thread of a plugin. It decides which of them go to the thread next, and which one is to
// blame if the thread hangs or ends. Pure.
// Invariants: a call fails only if it is known to be the cause; all others run again in the next thread. There the calls
// of the sender that was to blame come last. The calls of one publisher stay in their order.
import { increment } from "../../base/std/collections.ts"
import type { Origin } from "../../mqtt/Message.ts"
import type { Call } from "./batch.ts"
import { callerOf, type Hook, type HookCall, type Outcome } from "./calls.ts"
import { senderOf } from "./HostedPlugin.ts"

/** Further calls wait for the next batch. Unpacking a much larger one would look like a thread that hangs. */
export const callsPerBatch = 2_048

/** A sender that has stopped this many threads may have only `suspectBytes` in calls that wait. */
const toleratedStops = 5
const suspectBytes = 64 * 1024 * 1024
const bytesPerCall = 4_096
const maxSuspects = 1_000

export interface OpenCall extends Call {
  readonly origin: Origin
  readonly done: (outcome: Outcome) => void
  isSent: boolean
  /** The call runs with at most this many calls. The number halves while the cause of a stop is not known. */
  company: number
}

const senderKey = ({ origin, question }: OpenCall): string => `${question.hook} ${senderOf(origin)}`
const clientKey = ({ question }: OpenCall): string => `${question.hook} client ${callerOf(question.input)}`

export class OpenCalls {
  private readonly calls = new Map<number, OpenCall>()
  private lastId = 0
  private unsent: Array<OpenCall> = []
  /** The batches that a new thread gets first, each of them when the one before is complete. */
  private repeated: Array<ReadonlyArray<OpenCall>> = []
  private isRepeating = false
  /** The number of pending calls in the thread. */
  private inThread = 0
  /** The first batch that the thread has got. Undefined after the second one. */
  private onlyBatch: ReadonlyArray<OpenCall> | undefined
  private isThreadUsed = false
  /** This call may have stopped the last thread. It is the first call of the next one, where nothing else can be the cause. */
  private accused: OpenCall | undefined
  /** The number of stopped threads, by `senderKey` and by `clientKey`. */
  private readonly suspects = new Map<string, number>()

  get size(): number {
    return this.calls.size
  }

  get wereSent(): boolean {
    return this.isThreadUsed
  }

  /** Undefined if there is no such call. */
  hookOf(id: number): Hook | undefined {
    return this.calls.get(id)?.question.hook
  }

  /** Returns true if no other call waits to be sent. */
  add(question: HookCall, origin: Origin, done: OpenCall["done"]): boolean {
    if (this.calls.size === 0 && this.suspects.size > 0) this.suspects.clear()
    const id = this.lastId = this.lastId % 0x3fff_ffff + 1
    const call = { id, question, origin, done, isSent: false, company: callsPerBatch }
    this.calls.set(id, call)
    return this.unsent.push(call) === 1
  }

  /** Returns the calls that may go to the thread now. */
  nextBatch(): ReadonlyArray<OpenCall> {
    if (this.isRepeating && this.inThread > 0) return []
    this.isRepeating = this.repeated.length > 0
    const batch = this.repeated.shift() ?? this.unsent.splice(0, callsPerBatch)
    if (batch.length === 0) return batch
    for (const call of batch) call.isSent = true
    this.inThread += batch.length
    this.onlyBatch = this.isThreadUsed ? undefined : batch
    this.isThreadUsed = true
    return batch
  }

  complete(id: number, outcome: Outcome): void {
    const call = this.calls.get(id)
    if (call === undefined) return
    this.calls.delete(id)
    if (call.isSent) this.inThread--
    // A completed call must not keep its payload in memory.
    this.onlyBatch = undefined
    call.done(outcome)
  }

  /** Completes the calls of this hook, or of all hooks, that are not in the thread. */
  cancel(outcome: Outcome, hook?: Hook): void {
    const stays = ({ isSent, question }: OpenCall): boolean => isSent || (hook !== undefined && question.hook !== hook)
    this.unsent = this.unsent.filter(stays)
    this.repeated = this.repeated.map((batch) => batch.filter(stays)).filter((batch) => batch.length > 0)
    for (const { id } of [...this.calls.values()].filter((call) => !stays(call))) this.complete(id, outcome)
  }

  /** The thread is gone while the call `running` ran, or 0. Returns the call that is to blame, if that is known. */
  threadLost(running: number): OpenCall | undefined {
    const sent = [...this.calls.values()].filter(({ isSent }) => isSent)
    const found = this.calls.get(running) ?? (sent.length === 1 ? sent[0] : undefined)
    const isRunning = found?.id === running
    // An earlier call may have left a timer or much garbage. So a client is blamed only in a new thread.
    const wasFirst = this.onlyBatch?.[0] === found && (isRunning || this.onlyBatch?.length === 1)
    const isGuilty = found !== undefined && (wasFirst || (isRunning && found.question.hook === "onMessage"))
    for (const call of sent) {
      call.isSent = false
      if (found === undefined) call.company = Math.ceil(sent.length / 2)
    }
    this.inThread = 0
    this.isThreadUsed = false
    this.onlyBatch = undefined
    this.accused = isGuilty ? undefined : found
    if (!isGuilty) return undefined
    if (this.suspects.size >= maxSuspects) this.suspects.clear()
    for (const key of [senderKey(found), clientKey(found)]) increment(this.suspects, key)
    return found
  }

  /** Sorts all calls into batches for a new thread. Returns the calls that are too many; complete them. */
  threadReady(): ReadonlyArray<OpenCall> {
    const ranked = [...this.calls.values()].map((call) => ({ call, rank: this.rankOf(call) }))
      .toSorted((one, other) => one.rank - other.rank)
    const batches: Array<Array<OpenCall>> = []
    const excess: Array<OpenCall> = []
    let bytes = 0
    let lastRank: number | undefined
    for (const { call, rank } of ranked) {
      if (rank > 0 && (this.suspects.get(senderKey(call)) ?? 0) >= toleratedStops) {
        if (bytes > suspectBytes) {
          excess.push(call)
          continue
        }
        bytes += bytesPerCall + (call.question.hook === "onMessage" ? call.question.input.payload.length : 0)
      }
      const last = batches.at(-1)
      if (rank === lastRank && last?.[0]?.company === call.company && last.length < call.company) last.push(call)
      else batches.push([call])
      lastRank = rank
    }
    this.repeated = batches
    this.unsent = []
    this.accused = undefined
    return excess
  }

  /** Calls with a lower rank come first. Clients come before messages, because a CONNECT cannot wait long. */
  private rankOf(call: OpenCall): number {
    if (call === this.accused) return -1
    return (call.question.hook === "onMessage" ? 1 : 0) + (this.suspects.has(senderKey(call)) ? 2 : 0) +
      (this.suspects.has(clientKey(call)) ? 4 : 0)
  }
}
