// Books the traffic of tenants and what they hold to the present day, and adds the traffic up for the metrics.
// It has no timer. It writes at most once a minute, and only the records that have changed.
import { Effect, FiberSet } from "effect"
import { getOrInsert, increment } from "../../../base/std/collections.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import { decide } from "../../../manage/feature/Deciders.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Family } from "../../../metrics/Family.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { type Owner, tenantOfOwner, tenantOwner } from "../../../metrics/ledger/Owner.ts"
import type { TrafficRecorder } from "../../../metrics/ledger/TenantTraffic.ts"
import { type Day, UsageCalendar } from "../../../metrics/ledger/UsageCalendar.ts"
import { type Holdings, TenantMetrics } from "./TenantMetrics.ts"
import { randomId, type UsageLog } from "./UsageLog.ts"
import { addTraffic, emptyRecord, type UsageRecord } from "./UsageRecord.ts"

type Needs = Parts<
  | "builtIn"
  | "clusteredNode"
  | "currentSettings"
  | "journal"
  | "ledger"
  | "log"
  | "monitor"
  | "scheduler"
  | "sessions"
  | "streams"
  | "tallies"
>

/** The monitor's rounds come every 10 s while there is traffic, and can be a little early. */
const saveMillis = 55_000
/** A sample visits all tenants. So with 10,000 of them, requests cause one in a second at most. */
const tenantsPerMillisecond = 10

export const recordUsage = Effect.fnUntraced(function* (node: Needs, usageLog: UsageLog) {
  const { journal, log, scheduler } = node
  const warn = ({ message: reason }: { readonly message: string }) =>
    Effect.sync(() => log.warning("store: the usage of tenants cannot be read", { reason }, upkeepFailed))
  const store = yield* Effect.catch(usageLog.storeId, (failure) => Effect.as(warn(failure), randomId()))
  const recorder = new UsageRecorder(node, usageLog, store)
  const fork = yield* FiberSet.makeRuntime()
  let savedAt = scheduler.now
  let prunedOn = ""
  node.monitor.afterRound.listen(() => {
    recorder.collect()
    if (scheduler.now - savedAt < saveMillis) return
    savedAt = scheduler.now
    recorder.sample()
    usageLog.save()
    if (prunedOn !== recorder.day) fork(Effect.catch(usageLog.prune(prunedOn = recorder.day), warn))
  })
  let readableAt = 0
  usageLog.beforeRead.listen(() => {
    if (scheduler.now < readableAt) return recorder.collect()
    readableAt = scheduler.now + Math.floor(node.builtIn.tenants.size / tenantsPerMillisecond)
    recorder.sample()
  })
  usageLog.beforeMove.listen(() => recorder.closeRecords())
  journal.beforeBatch((needsAll) => {
    if (!needsAll) return false
    recorder.collect()
    usageLog.save()
    return false
  })
  yield* decide("tenantUsage", recorder)
  return recorder
})

class UsageRecorder implements TrafficRecorder {
  day: Day
  private run = randomId()
  private readonly open = new Map<TenantKey, UsageRecord>()
  private readonly node: Needs
  private readonly store: string
  private readonly log: UsageLog
  private readonly calendar: UsageCalendar
  private readonly totals: TenantMetrics

  constructor(node: Needs, log: UsageLog, store: string) {
    this.node = node
    this.store = store
    this.log = log
    this.calendar = new UsageCalendar(node.scheduler.clock)
    this.day = this.calendar.today()
    this.totals = new TenantMetrics(node)
  }

  connectionsOf(tenant: TenantKey): number {
    const { sessions: { admission: { remote } }, tallies } = this.node
    const owner = tenantOwner(tenant)
    return tallies.tallyOf("connections").of(owner) + (remote.value?.countOf("connections", owner) ?? 0)
  }

  metrics(): ReadonlyArray<Family> {
    this.collect()
    return this.totals.families(this.holdings())
  }

  /** Takes the traffic since the last call. It counts for the day of that call. */
  collect(): void {
    for (const [tenant, traffic] of this.node.ledger.traffic.take()) {
      addTraffic(this.change(tenant), traffic)
      this.totals.add(tenant, traffic)
    }
    const today = this.calendar.today()
    if (today === this.day) return
    this.day = today
    this.closeRecords()
  }

  /** Notes what each tenant holds now. The state of a node that leaves counts on the members that take it. */
  sample(): void {
    this.collect()
    if ((this.node.clusteredNode?.state ?? "member") !== "member") return
    const { connections, held, records, retained } = this.holdings()
    const holders = [this.open, connections, held, records, retained].flatMap((byTenant) => [...byTenant.keys()])
    for (const tenant of new Set(holders)) {
      const known = this.open.get(tenant)
      const peak_connections = Math.max(known?.peak_connections ?? 0, this.connectionsOf(tenant))
      const [held_bytes, retained_bytes] = [
        held.get(tenant) ?? 0,
        (retained.get(tenant) ?? 0) + (records.get(tenant) ?? 0)
      ]
      const isSame = known?.peak_connections === peak_connections && known.held_bytes === held_bytes &&
        known.retained_bytes === retained_bytes
      if (!isSame) Object.assign(this.change(tenant), { peak_connections, held_bytes, retained_bytes })
    }
  }

  /** Later usage goes into new records. */
  closeRecords(): void {
    this.collect()
    this.open.clear()
    this.run = randomId()
  }

  private change(tenant: TenantKey): UsageRecord {
    const record = getOrInsert(this.open, tenant, () => emptyRecord(`${this.day} ${tenant} ${this.run}`, this.store))
    record.at = Math.max(record.at + 1, this.node.scheduler.now)
    this.log.put(record)
    return record
  }

  private holdings(): Holdings {
    const { ledger: { hasTenants, held }, streams, tallies } = this.node
    const { records, tenants } = this.node.builtIn
    const history = new Map(
      Array.from(streams.ofTenants.keys(), (key) => [tenantOwner(key), streams.ofTenants.bytesOf(key)])
    )
    return {
      connections: ofTenants(...hasTenants ? [tallies.tallyOf("connections").byOwner] : []),
      held: ofTenants(held.queued_bytes.byOwner, held.delayed_bytes.byOwner, history),
      // The markers of removed users outlive their tenant.
      records: new Map([...records.bytes.byOwner].filter(([tenant]) => tenants.isCurrent(tenant))),
      retained: ofTenants(held.retained_bytes.byOwner)
    }
  }
}

const ofTenants = (...all: ReadonlyArray<ReadonlyMap<Owner, number>>): ReadonlyMap<TenantKey, number> => {
  const sums = new Map<TenantKey, number>()
  for (const byOwner of all) {
    for (const [owner, amount] of byOwner) {
      const tenant = tenantOfOwner(owner)
      if (tenant !== undefined && amount > 0) increment(sums, tenant, amount)
    }
  }
  return sums
}
