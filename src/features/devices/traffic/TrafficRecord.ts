// A part of the traffic of one device in one period, as the store and other nodes get it. Pure.
//
//   key     period, tenant's key or "-", percent-encoded client id, random id
//   value   bytes in, bytes out, messages in, messages out. Later releases may append more.
//
// Spaces separate the fields. Keys are ASCII, so the store and JavaScript sort them alike.
// Invariant: a record only grows, and keeps its key when it moves. So of two copies only the larger one counts.
import type { Work } from "../../../base/otp/inSlices.ts"
import type { ClientTraffic } from "../../../broker/session/ClientConnection.ts"
import { sessionIdOf, shownId, tenantOfSession } from "../../../config/sessionIds.ts"
import { isTenantKey, type TenantKey } from "../../../config/tenantNames.ts"
import { noTraffic, trafficFields, trafficKey } from "../../../manage/clients/trafficSorts.ts"
import type { Day } from "../../../metrics/ledger/UsageCalendar.ts"

/** A `Day`, or a month such as "2026-03". */
export type Period = string

export type TrafficRecord = readonly [key: string, traffic: ClientTraffic]

export const monthOf = (day: Day): Period => day.slice(0, 7)

export const isMonth = (period: Period): boolean => period.length === 7

/** The traffic that belongs to no device of its own counts for the empty client id. */
export const othersOf = (tenant: TenantKey | undefined): string => sessionIdOf("", tenant)

/** The part of a key between the period and the random id. */
export const devicePrefix = (clientId: string): string =>
  `${tenantOfSession(clientId) ?? "-"} ${encodeURIComponent(shownId(clientId).toWellFormed())} `

export const periodOfKey = (key: string): Period => key.slice(0, key.indexOf(" "))

export const prefixOfKey = (key: string): string => key.slice(0, key.lastIndexOf(" ") + 1)

export const clientOfKey = (key: string): string => {
  const [, tenant, encoded = ""] = key.split(" ")
  const clientId = decodeURIComponent(encoded)
  return isTenantKey(tenant) ? sessionIdOf(clientId, tenant) : clientId
}

export const plus = (one: ClientTraffic, other: ClientTraffic = noTraffic): ClientTraffic => ({
  bytes_in: one.bytes_in + other.bytes_in,
  bytes_out: one.bytes_out + other.bytes_out,
  messages_in: one.messages_in + other.messages_in,
  messages_out: one.messages_out + other.messages_out
})

export const largerOf = (one: ClientTraffic, other: ClientTraffic = noTraffic): ClientTraffic =>
  trafficKey(one, "bytes") >= trafficKey(other, "bytes") ? one : other

export const encodeTraffic = (traffic: ClientTraffic): string => trafficFields.map((name) => traffic[name]).join(" ")

export const decodeTraffic = (text: string): ClientTraffic | undefined => {
  const [bytes_in = NaN, bytes_out = NaN, messages_in = NaN, messages_out = NaN] = text.split(" ").map(Number)
  const isValid = Number.isInteger(bytes_in + bytes_out + messages_in + messages_out)
  return isValid ? { bytes_in, bytes_out, messages_in, messages_out } : undefined
}

const recordsPerStep = 200
/** In steps of otp/inSlices.ts. */
export const costOfRecord = 4

/** Writes a line for each record, because one document of JSON would hold the event loop. */
export function* writeRecords(records: ReadonlyArray<TrafficRecord>): Work<Buffer> {
  const lines: Array<Buffer> = []
  for (let at = 0; at < records.length; at += recordsPerStep) {
    const some = records.slice(at, at + recordsPerStep)
    lines.push(Buffer.from(some.map(([key, traffic]) => `${key}\t${encodeTraffic(traffic)}\n`).join("")))
    yield recordsPerStep * costOfRecord
  }
  return Buffer.concat(lines)
}

export function* readRecords(bytes: Buffer): Iterable<TrafficRecord> {
  for (let start = 0, end; (end = bytes.indexOf("\n", start)) >= 0; start = end + 1) {
    const [key = "", value = ""] = bytes.toString("latin1", start, end).split("\t")
    const traffic = decodeTraffic(value)
    if (traffic === undefined) throw new Error(`another node has sent an unreadable record of traffic: ${key}`)
    yield [key, traffic]
  }
}

/** Adds up the records of all nodes. `groupOf` gets the key of a record. */
export function* sumsBy(
  groupOf: (key: string) => string,
  ofNodes: ReadonlyArray<Iterable<TrafficRecord>>
): Work<ReadonlyMap<string, ClientTraffic>> {
  const [distinct, sums] = [new Map<string, ClientTraffic>(), new Map<string, ClientTraffic>()]
  for (const records of ofNodes) {
    for (const [key, traffic] of records) {
      distinct.set(key, largerOf(traffic, distinct.get(key)))
      yield costOfRecord
    }
  }
  for (const [key, traffic] of distinct) {
    const group = groupOf(key)
    sums.set(group, plus(traffic, sums.get(group)))
    yield costOfRecord
  }
  return sums
}
