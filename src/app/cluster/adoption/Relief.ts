// The work of a running stand-in, if `cluster.ownership` is "database": it empties its store and leaves the cluster.
// Invariant: the stand-in stays while it has a session, while it owes a message, or while a member that it has not met
// may keep messages for it. It serves waiting clients meanwhile, so nothing is gained by giving up.
import { Effect, Schedule } from "effect"
import { bucketCount } from "../../../cluster/replicas/ReplicaStamps.ts"
import { awaitBatch } from "../../../store/awaitBatch.ts"
import { storeFailure } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import type { HeldLease } from "../../../store/shared/HeldLease.ts"
import type { MemberEngine } from "../../../store/shared/openMemberStore.ts"
import type { MemberRow } from "../../../store/shared/SharedDatabase.ts"
import { moveLogs } from "../../../stream/moveLogs.ts"
import type { Broker } from "../../Broker.ts"
import type { ClusteredNode } from "../ClusteredNode.ts"
import { type StandIn, until } from "./StandIn.ts"

export interface Adoption {
  /** The broker of this process. */
  readonly host: Broker
  readonly hostNode: ClusteredNode
  readonly hostLease: HeldLease
  /** The row of the member when its lease was lost. */
  readonly seen: MemberRow
  /** True if the last starts of the member have failed. */
  readonly isLooping: boolean
}

/** For this time only waiting clients move their sessions. So a member that restarts finds the others in its store. */
const lingerMillis = 10_000
/** The pause before the sessions that nobody has taken are offered again. */
const offerAgainMillis = 5_000
/** After this time the log says why the stand-in stays. */
const patienceMillis = 30_000

/** Waits for all changes so far, also through a failure of the store. */
const committed = (journal: Journal) =>
  Effect.retry(Effect.suspend(() => awaitBatch(journal, journal.barrier())), Schedule.spaced("1 second"))

export class Relief {
  private readonly adoption: Adoption
  private readonly standIn: StandIn
  private readonly engine: MemberEngine
  /** The members that get no sessions. A running hand-over reads this list again for each session. */
  private readonly excluded: Array<string> = []
  /** Why the stand-in has not left yet. Undefined while its work goes on. */
  private obstacle: string | undefined

  constructor(adoption: Adoption, standIn: StandIn, engine: MemberEngine) {
    this.adoption = adoption
    this.standIn = standIn
    this.engine = engine
  }

  readonly run = Effect.gen({ self: this }, function* () {
    yield* Effect.forkChild(Effect.delay(this.reportObstacles, patienceMillis))
    if (!this.adoption.isLooping) yield* Effect.sleep(lingerMillis)
    yield* this.passOnReplicas
    while (true) {
      yield* until(() => this.isInTouch())
      yield* this.handOver
      if ((yield* this.isEmpty) && this.isInTouch()) break
      this.obstacle ??= "the other members do not take all sessions and delayed messages"
      yield* Effect.sleep(offerAgainMillis)
    }
    yield* this.passOnStreams
    yield* until(() => this.isInTouch())
    yield* this.standIn.node.leave(this.excluded)
    // Wills may have been published meanwhile.
    yield* this.passOnStreams
    if ((yield* this.isEmpty) && !this.members().some((member) => this.standIn.owes(member))) return
    return yield* Effect.fail(storeFailure("other", "a session or a message has arrived while the stand-in left"))
  })

  readonly stop = Effect.suspend(() => {
    this.excluded.push(...this.standIn.node.membership.present)
    return this.standIn.broker.shutdown
  })

  private readonly passOnStreams = Effect.suspend(() => {
    this.obstacle = "this node has not got all messages of the streams"
    return moveLogs(this.standIn.broker.services.streams, this.adoption.host.services.streams)
  })

  /** If all nodes have started under new names, only this store has the users and the retained messages. */
  private readonly passOnReplicas = Effect.gen({ self: this }, function* () {
    const { host, hostNode } = this.adoption
    this.obstacle = "this node has not got all retained messages and records of the store"
    for (const replica of ["retained", "records"] as const) {
      const [ours, theirs] = [hostNode.later[replica]?.stamps, this.standIn.node.later[replica]?.stamps]
      if (ours === undefined || theirs === undefined) continue
      for (let bucket = 0; bucket < bucketCount; bucket++) yield* until(() => ours.covers(theirs, bucket))
    }
    yield* committed(host.services.journal)
  })

  private readonly handOver = Effect.suspend(() => {
    const standIns = this.engine.lease.watch.members.filter(({ host }) => host !== "").map(({ name }) => name)
    this.excluded.splice(0, Infinity, ...standIns, ...this.standIn.otherStandIns)
    this.obstacle = undefined
    return Effect.forEach(this.standIn.node.handOver, (step) => step(this.excluded), { discard: true })
  })

  /** Asks the store, so that the deletions are committed. Sessions of bridges and message rules may stay if empty. */
  private readonly isEmpty = Effect.gen({ self: this }, function* () {
    const { services, sessions } = this.standIn.broker
    yield* committed(services.journal)
    return sessions.clientCount + services.delayed.size === 0 && (yield* this.engine.stats).deliveries === 0
  })

  /** Dead members count too. Their stores may have messages for this one, so the two stand-ins have to meet. */
  private members(): ReadonlyArray<string> {
    const { name: self, watch } = this.engine.lease
    const { table } = this.standIn.node.membership
    const hasLeft = (name: string) => table.get(name)?.status === "left" && !watch.isLost(name)
    const names = new Set([...watch.members.map(({ name }) => name), ...table.members.keys()])
    return [...names].filter((name) => name !== self && !hasLeft(name))
  }

  private isInTouch(): boolean {
    const { standIn } = this
    const stranger = this.members().find((member) => !standIn.hasMet(member))
    const creditor = this.members().find((member) => standIn.owes(member))
    if (stranger !== undefined) this.obstacle = `the stand-in cannot reach ${stranger}`
    else if (creditor !== undefined) this.obstacle = `${creditor} does not take the stored messages`
    else if (standIn.owesSinks) this.obstacle = "a sink does not take the stored messages"
    else return true
    return false
  }

  private readonly reportObstacles = Effect.gen({ self: this }, function* () {
    const { host, seen } = this.adoption
    for (let reported: string | undefined;; reported = this.obstacle) {
      yield* until(() => this.obstacle !== undefined && this.obstacle !== reported)
      host.services.log.warning("cluster: the stand-in stays", { node: seen.name, reason: this.obstacle })
    }
  })
}
