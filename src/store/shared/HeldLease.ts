// The lease that a broker holds in the shared database. It renews the lease, and each renewal shows the leases of the
// other members. The broker finds it with `leaseOf`. The watch gets a roster only with a renewal. So a node without its
// own lease sees no other lease as lost.
import { Deferred, Effect, Latch } from "effect"
import { Signal } from "../../base/std/hooks.ts"
import type { LogSink } from "../../metrics/EventLog.ts"
import { type Engine, type StoreFailure, storeFailure } from "../Engine.ts"
import { allowedSilence, leaseMillis, LeaseWatch, renewMillis } from "./LeaseWatch.ts"
import { Stage } from "./OwnerTable.ts"
import type { LeaseRequest, SharedDatabase, Tenure } from "./SharedDatabase.ts"

export interface DatabaseAccess {
  readonly database: SharedDatabase
  /** A monotonic clock in ms. */
  readonly now: () => number
  readonly log: LogSink
}

/** The least pause between two renewals, in ms. */
const hurriedMillis = 10

export class HeldLease {
  readonly access: DatabaseAccess
  readonly tenure: Tenure
  readonly name: string
  /** The broker takes part in the cluster under this epoch. It exceeds those of all former holders. */
  readonly epoch: number
  readonly watch = new LeaseWatch()
  /** Runs after each roster that the watch has got. */
  readonly onRoster = new Signal()
  /** That of the last roster. */
  contact = ""
  private renewedAt: number
  /** The numbers of the last renewal that has begun, and of the last one that has succeeded. */
  private readonly renewals = { begun: 0, done: 0 }
  private readonly isWanted = Latch.makeUnsafe(false)
  private hasReportedLapse = false
  private readonly loss = Deferred.makeUnsafe<never, StoreFailure>()
  /** Fails when this broker learns that another one has the lease. */
  readonly whenLost = Deferred.await(this.loss)

  constructor(access: DatabaseAccess, tenure: Tenure, { epoch, name }: LeaseRequest) {
    this.access = access
    this.tenure = tenure
    this.name = name
    this.epoch = epoch
    this.renewedAt = access.now()
  }

  /** The time since the last renewal began, in ms. */
  get age(): number {
    return this.access.now() - this.renewedAt
  }

  /** For this time no other broker can take the lease, in ms. The server may have lost the connection unnoticed. */
  get safeMillis(): number {
    const isPooled = this.watch.row(this.name)?.holder === "unknown"
    return allowedSilence[isPooled ? "unknown" : "disconnected"] - this.age
  }

  /** True once the cluster has begun to go over to the table of owners. Every member needs a lease from then on. */
  get isRequired(): boolean {
    return this.watch.members.some(({ stage }) => stage > Stage.Registered)
  }

  /** True if the other members may count the lease as lost, whatever they know about its connection. */
  get hasRunOut(): boolean {
    return this.age >= leaseMillis
  }

  /** True if the database shows that this member runs, or cannot be asked. A recovery broker does not count. */
  mayRun(name: string): boolean {
    return this.hasRunOut || (this.watch.row(name)?.host === "" && !this.watch.isLost(name))
  }

  /** Returns the number of a renewal that begins after this call. */
  renewSoon(): number {
    this.isWanted.openUnsafe()
    return this.renewals.begun + 1
  }

  hasRenewed(renewal: number): boolean {
    return this.renewals.done >= renewal
  }

  lose(): void {
    const failure = storeFailure("locked", `store of ${this.name}: another emqttd has taken over this store`)
    Deferred.doneUnsafe(this.loss, Effect.fail(failure))
  }

  readonly renew: Effect.Effect<void, StoreFailure> = Effect.gen({ self: this }, function* () {
    const { log, now } = this.access
    const [began, renewal] = [now(), ++this.renewals.begun]
    this.isWanted.closeUnsafe()
    const roster = yield* this.tenure.renew
    if (roster === undefined) return this.lose()
    if (this.hasReportedLapse) log("info", "cluster: this node has its lease again", {})
    this.hasReportedLapse = false
    this.renewedAt = began
    this.renewals.done = renewal
    this.contact = roster.contact
    this.watch.see(roster, now())
    this.onRoster.emit()
  })

  readonly keep: Effect.Effect<never> = Effect.sleep(renewMillis).pipe(
    Effect.raceFirst(Effect.andThen(this.isWanted.await, Effect.sleep(hurriedMillis))),
    Effect.andThen(Effect.catch(this.renew, (failure) => Effect.sync(() => this.reportLapse(failure)))),
    Effect.forever
  )

  private reportLapse({ message }: StoreFailure): void {
    if (!this.hasRunOut || this.hasReportedLapse) return
    this.hasReportedLapse = true
    this.access.log("error", "cluster: the lease of this node has run out", { reason: message })
  }
}

/** Undefined unless the node is a member in a shared database. openMemberStore.ts gives an engine its lease. */
export const leaseOf = (engine: Engine | undefined): HeldLease | undefined =>
  engine !== undefined && "lease" in engine && engine.lease instanceof HeldLease ? engine.lease : undefined
