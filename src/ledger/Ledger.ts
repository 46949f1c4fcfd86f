// Counts each owner's resources, and has its quotas. Plain state. The part that holds a resource charges it here.
// A quota refuses only what is new. Restored and handed-over state is always charged.
import { Record } from "effect"
import { isDeepStrictEqual } from "node:util"
import type { Quota, QuotaSettings } from "../config/sections/quotas.ts"
import { defaultSettings, type Settings } from "../config/Settings.ts"
import { noOwner, type Owner } from "./Owner.ts"
import { Tally } from "./Tally.ts"

const makeTallies = () => ({
  /** The first three are filled only when they are needed (session/SessionTallies.ts). */
  connections: new Tally(),
  sessions: new Tally(),
  subscriptions: new Tally(),
  /** Packets that wait in sessions and group queues, in memory or on disk. */
  queued_bytes: new Tally(),
  stream_readers: new Tally(),
  retained_messages: new Tally(),
  retained_bytes: new Tally(),
  delayed_messages: new Tally(),
  delayed_bytes: new Tally(),
  birth_bytes: new Tally()
})

export type Resource = keyof ReturnType<typeof makeTallies>

/** Each worker knows the whole amount of these, so it applies the whole quota. */
const seenByAllWorkers: ReadonlySet<Quota> = new Set(["connections", "sessions", "retained_messages", "retained_bytes"])

const inUse = ({ users, ...defaults }: QuotaSettings): Readonly<Record<Quota, boolean>> =>
  Record.map(
    defaults,
    (value, quota) => value > 0 || users.some((user) => user[quota] !== "default" && user[quota] > 0)
  )

export class Ledger {
  readonly held = makeTallies()
  /** Says for each quota whether any owner has it. Fast paths read it first. Each change of the quotas replaces it. */
  hasQuota = inUse(defaultSettings.quotas)
  private defaults = defaultSettings.quotas
  private users = new Map<Owner, QuotaSettings["users"][number]>()
  private workers = 1

  constructor(settings = defaultSettings) {
    this.change(settings)
  }

  change({ node, quotas }: Settings): void {
    this.workers = Math.max(1, node.workers)
    if (isDeepStrictEqual(quotas, this.defaults)) return
    this.defaults = quotas
    this.users = new Map(quotas.users.map((user) => [`user ${user.name}`, user]))
    this.hasQuota = inUse(quotas)
  }

  /** True if `[[quotas.users]]` has a table for this name. */
  hasUser(name: string): boolean {
    return this.users.size > 0 && this.users.has(`user ${name}`)
  }

  /** The quota as the settings have it. Infinity: there is none. */
  wholeQuotaOf(quota: Quota, owner: Owner): number {
    if (!this.hasQuota[quota] || owner === noOwner) return Infinity
    const user = this.users.get(owner)
    const own = user?.[quota] ?? "default"
    return (own !== "default" ? own : user?.exempt === true ? 0 : this.defaults[quota]) || Infinity
  }

  /** The part of a quota that holds in this process. Infinity: there is none. */
  quotaOf(quota: Quota, owner: Owner): number {
    const whole = this.wholeQuotaOf(quota, owner)
    return whole === Infinity || seenByAllWorkers.has(quota) ? whole : Math.ceil(whole / this.workers)
  }

  /** Returns the name of the quota that `amount` more would exceed, for the log. */
  exceededQuota(resource: Resource & Quota, owner: Owner, amount: number): string | undefined {
    if (amount <= 0 || !this.hasQuota[resource]) return undefined
    return this.held[resource].of(owner) + amount > this.quotaOf(resource, owner) ? `quotas.${resource}` : undefined
  }
}
