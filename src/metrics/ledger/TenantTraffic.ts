// Counts the traffic of each tenant, until features/tenants/usage/UsageRecorder.ts takes it. Plain state.
// Invariant: only a tenant with traffic since the last `take` has an entry.
import { getOrInsert } from "../../base/std/collections.ts"
import { SetOnce } from "../../base/std/hooks.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import type { Family } from "../Family.ts"

export const noTraffic = () => ({
  messages_in: 0,
  messages_out: 0,
  bytes_in: 0,
  bytes_out: 0,
  packet_bytes_in: 0,
  packet_bytes_out: 0,
  connects: 0,
  peak_connections: 0
})

export type Traffic = ReturnType<typeof noTraffic>

export interface TrafficRecorder {
  /** In the whole cluster. */
  connectionsOf(tenant: TenantKey): number
  metrics(): ReadonlyArray<Family>
}

export class TenantTraffic {
  /** It is loaded with the first tenant. */
  readonly recorder = new SetOnce<TrafficRecorder>()
  private counts = new Map<TenantKey, Traffic>()

  received(tenant: TenantKey, payloadBytes: number, packetBytes: number): void {
    const counts = getOrInsert(this.counts, tenant, noTraffic)
    counts.messages_in++
    counts.bytes_in += payloadBytes
    counts.packet_bytes_in += packetBytes
  }

  sent(tenant: TenantKey, payloadBytes: number, packetBytes: number): void {
    const counts = getOrInsert(this.counts, tenant, noTraffic)
    counts.messages_out++
    counts.bytes_out += payloadBytes
    counts.packet_bytes_out += packetBytes
  }

  connected(tenant: TenantKey): void {
    const counts = getOrInsert(this.counts, tenant, noTraffic)
    counts.connects++
    counts.peak_connections = Math.max(counts.peak_connections, this.recorder.value?.connectionsOf(tenant) ?? 1)
  }

  take(): ReadonlyMap<TenantKey, Traffic> {
    const { counts } = this
    this.counts = new Map()
    return counts
  }
}
