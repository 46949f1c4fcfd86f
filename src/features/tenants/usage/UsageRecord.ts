// The usage of one tenant on one day, as one process has counted it, and the sum of such records. Pure.
// Invariant: only one process ever changes a record, and its values are absolute. So a copy never counts twice.
import { sumOf } from "../../../base/std/collections.ts"
import type { TenantKey } from "../../../config/tenantNames.ts"
import { noTraffic, type Traffic } from "../../../metrics/ledger/TenantTraffic.ts"
import type { Day } from "../../../metrics/ledger/UsageCalendar.ts"

export interface UsageRecord extends Traffic {
  /** "DAY TENANT-KEY RUN". The run is random. */
  readonly key: string
  /** The id of the store that the process used. It outlives restarts and changes of the node's name. */
  readonly store: string
  /** The last change, by the broker's clock. */
  at: number
  /** The last amounts that the process saw on that day. Each node has its own part of `held_bytes`. */
  held_bytes: number
  /** Retained messages and replicated records. Each node has all of them. */
  retained_bytes: number
}

export const dayOfKey = (key: string): Day => key.slice(0, 10)

const tenantOfKey = (key: string) => key.slice(11, key.lastIndexOf(" ")) as TenantKey

const trafficSums = ["messages_in", "messages_out", "bytes_in", "bytes_out", "connects"] as const
const packetSums = ["packet_bytes_in", "packet_bytes_out"] as const

export const addTraffic = (to: Traffic, more: Traffic): void => {
  for (const name of trafficSums) to[name] += more[name]
  for (const name of packetSums) to[name] += more[name]
  to.peak_connections = Math.max(to.peak_connections, more.peak_connections)
}

/** The stored form is the store's id and these numbers, with spaces between. Later releases may append more. */
const numbers = ["at", ...trafficSums, "peak_connections", "held_bytes", "retained_bytes", ...packetSums] as const

export const emptyRecord = (key: string, store: string): UsageRecord => ({
  key,
  store,
  at: 0,
  ...noTraffic(),
  held_bytes: 0,
  retained_bytes: 0
})

export const encodeUsage = (record: UsageRecord): Uint8Array =>
  Buffer.from([record.store, ...numbers.map((name) => record[name])].join(" "))

export const decodeUsage = (key: string, value: Uint8Array): UsageRecord | undefined => {
  const [store = "", ...words] = Buffer.from(value).toString().split(" ")
  const record = emptyRecord(key, store)
  for (const [index, name] of numbers.entries()) record[name] = Number(words[index])
  return numbers.every((name) => Number.isFinite(record[name])) ? record : undefined
}

const latestOfEach = (records: ReadonlyArray<UsageRecord>, by: "key" | "store"): ReadonlyArray<UsageRecord> =>
  Array.from(
    Map.groupBy(records, (record) => record[by]).values(),
    (same) => same.reduce((one, other) => other.at > one.at ? other : one)
  )

export interface DailyUsage extends Traffic {
  readonly stored_bytes: number
}

/** Adds up the records of one day from all nodes. */
export const sumsByTenant = (records: ReadonlyArray<UsageRecord>): ReadonlyMap<TenantKey, DailyUsage> => {
  const byTenant = Map.groupBy(latestOfEach(records, "key"), ({ key }) => tenantOfKey(key))
  return new Map(Array.from(byTenant, ([tenant, own]) => {
    const traffic = noTraffic()
    for (const record of own) addTraffic(traffic, record)
    const last = latestOfEach(own, "store")
    const retained = Math.max(...last.map(({ retained_bytes }) => retained_bytes))
    return [tenant, { ...traffic, stored_bytes: retained + sumOf(last, ({ held_bytes }) => held_bytes) }]
  }))
}
