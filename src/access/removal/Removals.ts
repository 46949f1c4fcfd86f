// The removals of tenants and users that this node knows. It follows their replicated markers, and stores for each one
// its time on this broker's clock. So a later step of the system clock cannot extend a removal to newer messages.
// Invariant: a tenant counts as removed only if a later generation is known. An unknown one may be on its way.
import { Schema } from "effect"
import type { SteadyClock } from "../../base/otp/SteadyClock.ts"
import { Signal } from "../../base/std/hooks.ts"
import { tenantOfSession } from "../../config/sessionIds.ts"
import { tenantOfTopic } from "../../config/tenantNames.ts"
import { jsonCodec } from "../../store/RecordKind.ts"
import type { RecordJournal } from "../../store/ReplicatedRecords.ts"
import { loader, type RecordLoaders } from "../../store/StoredState.ts"
import type { Tenants } from "../tenants/Tenants.ts"
import type { UserRemovals } from "./UserRemoval.ts"

/** The records belong to one node. */
export const removalKind = "removal"

const Removal = Schema.Struct({
  of: Schema.Literals(["tenant", "user"]),
  name: Schema.String,
  /** The time in the marker. */
  removed_at: Schema.Finite,
  /** The same on the broker's clock. */
  cutoff: Schema.Finite,
  /** True once this node has deleted all that it had. */
  done: Schema.Boolean
})
export type Removal = typeof Removal.Type

/** When this node has come to its cluster, on the broker's clock. */
const Joined = Schema.Struct({ joined_at: Schema.Finite })

const codec = jsonCodec(Schema.Union([Removal, Joined]))

/** A message, also a retained, delayed or kept one. */
export interface Published {
  readonly topic: string
  readonly publisher: string
  readonly receivedAt: number
}

interface RemovalsParts {
  readonly tenants: Tenants
  readonly users: UserRemovals
  readonly journal: RecordJournal
  readonly clock: Pick<SteadyClock, "fromSystemTime" | "now">
}

/** Takes the key of a tenant. */
export const hasEnded = (tenants: Tenants, key: string | undefined): boolean => {
  if (key === undefined) return false
  const at = key.lastIndexOf("@")
  const record = tenants.recordOf(key.slice(0, at))
  return record?.removedAt !== undefined && record.generation > Number(key.slice(at + 1))
}

export class Removals {
  /** This node has learned of a removal. */
  readonly learned = new Signal<[of: Removal["of"]]>()
  readonly users: UserRemovals
  private readonly parts: RemovalsParts
  private readonly known = { tenant: new Map<string, Removal>(), user: new Map<string, Removal>() }
  private joinedAt = -Infinity

  constructor(parts: RemovalsParts) {
    this.parts = parts
    this.users = parts.users
  }

  readonly loaders: RecordLoaders = {
    [removalKind]: loader(codec.decode, (record) => {
      if ("joined_at" in record) this.joinedAt = record.joined_at
      else this.known[record.of].set(record.name, record)
    })
  }

  /** Call it after the records were read. */
  begin(): void {
    const { tenants, users } = this.parts
    // A node gives up its markers when it joins another cluster.
    for (const name of this.known.tenant.keys()) this.follow("tenant", name, tenants.recordOf(name)?.removedAt)
    for (const name of this.known.user.keys()) this.follow("user", name, users.find(name)?.removed_at)
    for (const { name, removedAt } of tenants.records()) this.follow("tenant", name, removedAt)
    for (const { name, removed_at } of users.all()) this.follow("user", name, removed_at)
    tenants.changed.listen(({ name }) => this.follow("tenant", name, tenants.recordOf(name)?.removedAt))
    users.changed.listen((name) => this.follow("user", name, users.find(name)?.removed_at))
  }

  /** This node is new to its cluster. The users that the cluster has removed until now were not those of its data. */
  join(): void {
    this.joinedAt = this.parts.clock.now()
    this.parts.journal.putRecord(removalKind, "joined", codec.encode({ joined_at: this.joinedAt }))
  }

  get hasTenants(): boolean {
    return this.known.tenant.size > 0
  }

  /** The names of which a tenant was removed. */
  tenantNames(): Iterable<string> {
    return this.known.tenant.keys()
  }

  get unfinished(): ReadonlyArray<Removal> {
    return [...this.known.tenant.values(), ...this.known.user.values()].filter(({ done }) => !done)
  }

  wasRemoved(tenantName: string | undefined): boolean {
    return tenantName !== undefined && this.known.tenant.has(tenantName)
  }

  /** True until this node has deleted all that it had of the removed tenant. */
  isRunning(tenantName: string | undefined): boolean {
    return this.known.tenant.get(tenantName ?? "")?.done === false
  }

  /** True if a tenant of this name was removed, and no later one can have its data on this node yet. */
  isVacant(tenantName: string | undefined): boolean {
    const removal = this.known.tenant.get(tenantName ?? "")
    return removal !== undefined && (!removal.done || this.parts.tenants.find(removal.name) === undefined)
  }

  /** True if the session of this client is about to be deleted. `time` is that of its message. */
  endsClient(sessionId: string, userName: string | undefined, time = 0): boolean {
    const tenant = tenantOfSession(sessionId)
    if (hasEnded(this.parts.tenants, tenant)) return true
    const removal = userName === undefined ? undefined : this.known.user.get(userName)
    return removal?.done === false && time <= removal.cutoff && this.users.find(removal.name)?.tenant === tenant
  }

  /** True for a message of a removed tenant, and for one that the operator had published to it. */
  readonly covers = (message: Published): boolean => {
    if (this.known.tenant.size === 0) return false
    const tenant = tenantOfSession(message.publisher)
    if (tenant !== undefined) return hasEnded(this.parts.tenants, tenant)
    return message.receivedAt <= (this.known.tenant.get(tenantOfTopic(message.topic) ?? "")?.cutoff ?? -Infinity)
  }

  /** The same for streams. The operator keeps its history from before the first tenant of that name. */
  readonly hides = (message: Published): boolean => {
    if (!this.covers(message)) return false
    if (tenantOfSession(message.publisher) !== undefined) return true
    const { firstCreatedAt = -Infinity } = this.parts.tenants.recordOf(tenantOfTopic(message.topic) ?? "") ?? {}
    return message.receivedAt >= this.parts.clock.fromSystemTime(firstCreatedAt)
  }

  finish(removal: Removal): void {
    if (this.known[removal.of].get(removal.name) === removal) this.put({ ...removal, done: true })
  }

  private follow(of: Removal["of"], name: string, removedAt: number | undefined): void {
    const { clock, journal } = this.parts
    if (this.known[of].get(name)?.removed_at === removedAt) return
    if (removedAt === undefined) {
      this.known[of].delete(name)
      return void journal.deleteRecord(removalKind, `${of} ${name}`)
    }
    // oxlint-disable-next-line no-restricted-properties -- The conversions of the clock ignore up to a second.
    const cutoff = clock.now() - Math.max(0, Date.now() - removedAt)
    const isForeign = of === "user" && cutoff < this.joinedAt
    this.put({ of, name, removed_at: removedAt, cutoff, done: isForeign })
    if (!isForeign) this.learned.emit(of)
  }

  private put(removal: Removal): void {
    this.known[removal.of].set(removal.name, removal)
    this.parts.journal.putRecord(removalKind, `${removal.of} ${removal.name}`, codec.encode(removal))
  }
}
