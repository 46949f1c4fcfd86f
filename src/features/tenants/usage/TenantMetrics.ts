// The metrics with the label `tenant`. The oldest tenants get their own label, so all workers and nodes choose the same.
// Invariant: there are at most `usage.metric_tenants` labels, and one for all other tenants.
import { keyOfTenant } from "../../../access/tenants/Tenant.ts"
import { ascending, increment } from "../../../base/std/collections.ts"
import { type TenantKey, tenantNameOf } from "../../../config/tenantNames.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import { counter, type Family, gauge } from "../../../metrics/Family.ts"
import { noTraffic, type Traffic } from "../../../metrics/ledger/TenantTraffic.ts"
import { addTraffic } from "./UsageRecord.ts"

type Needs = Parts<"builtIn" | "currentSettings">

export type Holdings = Readonly<Record<"connections" | "held" | "records" | "retained", ReadonlyMap<TenantKey, number>>>

/** No tenant can have this name. */
const others = "(other)"

export class TenantMetrics {
  private readonly node: Needs
  private labeled = new Map<TenantKey, Traffic>()
  private readonly rest = noTraffic()
  /** The limit for which `labeled` is up to date. */
  private chosenFor: number | undefined

  constructor(node: Needs) {
    this.node = node
    node.builtIn.tenants.changed.listen(() => this.chosenFor = undefined)
  }

  add(tenant: TenantKey, traffic: Traffic): void {
    this.choose()
    addTraffic(this.labeled.get(tenant) ?? this.rest, traffic)
  }

  families({ connections, held, records, retained }: Holdings): ReadonlyArray<Family> {
    this.choose()
    const { labeled, node: { builtIn: { tenants: { size } } }, rest } = this
    if (size === 0) return []
    const totals = [...Array.from(labeled, ([key, own]) => [tenantNameOf(key), own] as const), [others, rest] as const]
    const sums = (name: keyof Traffic) => totals.map(([tenant, own]) => [{ tenant }, own[name]] as const)
    const levels = (amounts: ReadonlyMap<TenantKey, number>) => {
      const byLabel = new Map(totals.map(([tenant]) => [tenant, 0]))
      for (const [key, amount] of amounts) increment(byLabel, labeled.has(key) ? tenantNameOf(key) : others, amount)
      return Array.from(byLabel, ([tenant, amount]) => [{ tenant }, amount] as const)
    }
    return [
      gauge("tenants", "Tenants of the cluster.", size, "same"),
      gauge(
        "tenants_unlabeled",
        "Tenants above usage.metric_tenants, which share one label.",
        size - labeled.size,
        "same"
      ),
      counter("tenant_messages_received_total", "Accepted messages of a tenant.", sums("messages_in")),
      counter("tenant_messages_sent_total", "Messages sent to the clients of a tenant.", sums("messages_out")),
      counter("tenant_received_bytes_total", "Payloads of the accepted messages of a tenant.", sums("bytes_in")),
      counter("tenant_sent_bytes_total", "Payloads sent to the clients of a tenant.", sums("bytes_out")),
      counter("tenant_received_packet_bytes_total", "Accepted PUBLISH packets of a tenant.", sums("packet_bytes_in")),
      counter("tenant_sent_packet_bytes_total", "PUBLISH packets sent to a tenant.", sums("packet_bytes_out")),
      counter("tenant_connects_total", "Accepted MQTT connections of a tenant.", sums("connects")),
      gauge("tenant_connections", "Connected clients of a tenant.", levels(connections)),
      gauge("tenant_stored_bytes", "Queues, delayed messages and history of a tenant.", levels(held)),
      gauge("tenant_record_bytes", "Users, keys, accounts and labels of a tenant.", levels(records), "same"),
      gauge("tenant_retained_bytes", "Retained messages of a tenant.", levels(retained), "same")
    ]
  }

  private choose(): void {
    const { builtIn: { tenants }, currentSettings: { usage: { metricTenants } } } = this.node
    if (this.chosenFor === metricTenants) return
    this.chosenFor = metricTenants
    const oldest = [...tenants.all()].sort((one, other) =>
      one.createdAt - other.createdAt || ascending(one.name, other.name)
    )
    this.labeled = new Map(
      oldest.slice(0, metricTenants).map(keyOfTenant).map((key) => [key, this.labeled.get(key) ?? noTraffic()])
    )
  }
}
