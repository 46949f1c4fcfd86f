// Keeps a replica of this member's store: chooses its holder, replaces that after a join, a leave or a long absence, and
// lets commits wait for it.
// Invariant: the holder stays, and commits go on waiting for it, until a successor has a complete replica.
import { Effect } from "effect"
import type { EventLog } from "../../metrics/EventLog.ts"
import { raisedBeside } from "../../metrics/generalAlerts.ts"
import type { Changes } from "../../store/Engine.ts"
import type { NumberedBatch } from "../../store/replication/Backlog.ts"
import type { Followers } from "../../store/replication/ReplicationLog.ts"
import { Follower, type FollowerContext } from "./Follower.ts"
import type { Accept, Ack, Status } from "./frames.ts"

export interface OwnerOptions extends Omit<FollowerContext, "nextStream" | "onFailure"> {
  readonly log: EventLog
  /** The best holder that takes replicas now, without these members. */
  readonly choose: (without: ReadonlySet<string>) => string | undefined
  /** Undefined if that member has no link, or has not reported yet. */
  readonly takesReplicas: (name: string) => boolean | undefined
  readonly isMember: (name: string) => boolean
  readonly hasStopped: (name: string) => boolean
  readonly forceCommit: () => void
}

/** An absent holder is replaced after this time, in ms. Until then it can catch up without a snapshot. */
const crashMillis = 30_000
export const restartMillis = 120_000
/** A working holder is replaced if another has been the better one for this time. Nodes often join in a row. */
const settleMillis = 10_000
const firstBackOffMillis = 1_000
const maxBackOffMillis = 5 * 60_000

export class Owner implements Followers {
  holder: Follower | undefined
  successor: Follower | undefined
  /** The members whose last stream has failed. */
  readonly failures = new Map<string, { readonly reason: string; readonly millis: number; readonly until: number }>()
  private readonly options: OwnerOptions
  private readonly context: FollowerContext
  private streams = 0
  private waiting: { readonly commit: number; readonly resume: (isConfirmed: boolean) => void } | undefined
  /** The last commit that waits no more. */
  private released: number
  private betterMillis = 0

  constructor(options: OwnerOptions) {
    const { replication } = this.options = options
    this.context = {
      ...options,
      nextStream: () => ++this.streams,
      onChange: () => this.settle(),
      onFailure: (name, reason) => this.failed(name, reason)
    }
    this.released = replication.position.commit
    if (replication.holder !== "") this.holder = new Follower(replication.holder, this.context, true)
  }

  get status(): Pick<Status, "holder" | "isComplete" | "state" | "successor"> {
    const { holder, successor } = this
    const state = holder?.state ?? "none"
    return {
      holder: holder?.name ?? "",
      state: successor !== undefined && (state === "absent" || state === "none") ? "copying" : state,
      isComplete: holder?.isComplete === true,
      successor: successor?.name ?? ""
    }
  }

  get needsAfter(): number {
    return Math.min(this.holder?.needsAfter ?? Infinity, this.successor?.needsAfter ?? Infinity)
  }

  get isAwaited(): boolean {
    return this.holder?.isAwaited === true
  }

  send(batch: NumberedBatch, changes: Changes, now: number): void {
    this.holder?.follow(batch, changes, now)
    this.successor?.follow(batch, changes, now)
  }

  confirm(commit: number): Effect.Effect<boolean> {
    return Effect.callback((resume) => {
      const wasAwaited = this.isAwaited
      this.waiting = { commit, resume: (isConfirmed) => resume(Effect.succeed(isConfirmed || !wasAwaited)) }
      if (!wasAwaited) this.settle()
    })
  }

  accepted(name: string, accept: Accept): void {
    const follower = this.followerOf(name, accept.stream)
    if (follower === undefined) return
    if (accept.needsSnapshot) this.options.log.info("cluster: copying the store to a new replica", { holder: name })
    follower.accepted(accept, this.released)
    this.settle()
  }

  acknowledged(name: string, ack: Ack): void {
    this.followerOf(name, ack.stream)?.acknowledged(ack, this.released)
    this.settle()
  }

  refused(name: string, stream: number, reason: string): void {
    const follower = this.followerOf(name, stream)
    follower?.ended()
    if (follower !== undefined) this.failed(name, reason)
  }

  linkDown(name: string): void {
    if (this.holder?.name === name) this.holder.ended()
    if (this.successor?.name === name) this.successor = undefined
    this.failures.delete(name)
    this.settle()
  }

  /** The member has left, or has to delete the replica. */
  drop(name: string, reason: string): void {
    if (this.successor?.name === name) this.endSuccessor(reason)
    if (this.holder?.name === name) this.setHolder(undefined, reason)
    this.settle()
  }

  dropAll(reason: string): void {
    for (const follower of this.followers) this.drop(follower.name, reason)
  }

  tick(millis: number): void {
    for (const follower of this.followers) follower.tick(millis, this.isHeldUpBy(follower))
    this.betterMillis += millis
    // It has left while this member was down.
    const { absentMillis = 0, name = "" } = this.holder ?? {}
    if (absentMillis >= crashMillis && !this.options.isMember(name)) this.drop(name, "it is no member")
    if (this.options.replication.wantsCommit) this.options.forceCommit()
  }

  /** Offers the streams that are missing. */
  plan(): void {
    const { failures, holder, options: { choose, now, replication, takesReplicas } } = this
    if (!replication.hasCommitted) return
    const paused = new Set([...failures].flatMap(([name, { until }]) => until > now() ? name : []))
    const best = choose(paused)
    if (best === undefined || best === holder?.name) this.betterMillis = 0
    const needsSuccessor = best !== undefined && best !== holder?.name && this.isReplaceable(holder)
    if (this.successor !== undefined && takesReplicas(this.successor.name) !== true) this.endSuccessor("it leaves")
    if (holder?.state === "current" && best === holder.name) this.endSuccessor("the former holder is back")
    if (needsSuccessor) this.successor ??= new Follower(best, this.context)
    for (const follower of this.followers) {
      if (!follower.hasStream && takesReplicas(follower.name) === true && !paused.has(follower.name)) follower.offer()
    }
    this.settle()
  }

  private get followers(): ReadonlyArray<Follower> {
    return [this.holder, this.successor].filter((one) => one !== undefined)
  }

  private followerOf(name: string, stream: number): Follower | undefined {
    return this.followers.find((one) => one.name === name && one.owns(stream))
  }

  private isReplaceable(holder: Follower | undefined): boolean {
    const { hasStopped, takesReplicas } = this.options
    if (holder === undefined || takesReplicas(holder.name) === false) return true
    if (holder.state !== "absent") return this.betterMillis >= settleMillis
    return holder.absentMillis >= (hasStopped(holder.name) ? restartMillis : crashMillis)
  }

  private isHeldUpBy(follower: Follower): boolean {
    return this.waiting !== undefined && follower.isAwaited && !follower.has(this.waiting.commit)
  }

  private failed(name: string, reason: string): void {
    const { failures, options: { log, now } } = this
    const before = failures.get(name)
    const millis = Math.min(before === undefined ? firstBackOffMillis : 2 * before.millis, maxBackOffMillis)
    failures.set(name, { reason, millis, until: now() + millis })
    if (reason !== before?.reason) {
      log.warning("cluster: a member takes no replica", { node: name, reason }, raisedBeside)
    }
    if (this.successor?.name === name) this.successor = undefined
    this.settle()
  }

  private endSuccessor(reason: string): void {
    this.successor?.end(reason)
    this.successor = undefined
  }

  private setHolder(next: Follower | undefined, reason: string): void {
    const { log, replication } = this.options
    this.holder?.end(reason)
    this.holder = next
    replication.holder = next?.name ?? ""
    if (next !== undefined) log.info("cluster: the replica of the store has a new holder", { holder: next.name })
  }

  /** The members hear that the replica is incomplete before any client hears of a commit that it lacks. */
  private settle(): void {
    const { options: { onChange, replication }, successor, waiting } = this
    const isUseful = successor?.state === "catching_up" && (this.holder?.state ?? "absent") === "absent"
    if (successor?.state === "current" || isUseful) {
      this.successor = undefined
      this.setHolder(successor, "another member holds the replica now")
    }
    const { followers, holder } = this
    if (holder?.state === "current") this.failures.delete(holder.name)
    if (waiting === undefined || followers.some((one) => this.isHeldUpBy(one))) return onChange()
    this.waiting = undefined
    this.released = waiting.commit
    for (const follower of followers) follower.isComplete &&= follower.has(waiting.commit)
    replication.backlog.release(Math.min(this.needsAfter, waiting.commit))
    onChange()
    waiting.resume(holder?.has(waiting.commit) ?? true)
  }
}
