// The record of a device on its node, and its packed form. An offline device is one flat string of bytes, because an
// object with its texts would take twice the memory. Packing copies all texts, so it pins no received buffer.
//
//   flags, protocol, owner slot, number of the reason   1 byte each
//   cause, cause of the refusal, drops                  1 byte each
//   five times, or all eight                            6 bytes each
//   user, address, topic, reason, refusal, client id    UTF-8, separated by U+0000
//   timeline, if it has one                             the same
import { Buffer } from "node:buffer"
import { JsonError, readRoundedJson } from "../../base/platform/json/readJson.ts"
import { fnv1a, mixed } from "../../base/std/hash.ts"
import type { Owner } from "../../metrics/ledger/Owner.ts"
import { causeOfNumber, numberOfCause } from "./state/causes.ts"
import { joinDrops } from "./state/flapping.ts"
import { joinTimelines, longestTimeline, shiftedTimeline } from "./timeline/Timeline.ts"

/** Stores and other nodes get this as JSON. Times are of the broker's clock. 0 stands for never, and "" for none. */
export interface DeviceRecord {
  readonly first_seen_at: number
  readonly connected_at: number
  readonly disconnected_at: number
  readonly message_at: number
  readonly refused_at: number
  readonly user_name: string
  readonly address: string
  readonly topic: string
  readonly reason: string
  readonly refusal: string
  /** The client id of its last connection, if the device is listed under its login. */
  readonly client_id: string
  readonly protocol: number
  readonly owner_slot: number
  /** The id has returned, or has stayed for ten minutes. Otherwise it may be random. */
  readonly is_established: boolean
  /** The `Cause` of `reason`. It is "" if only the reason is known. */
  readonly cause: string
  readonly refusal_cause: string
  /** The first refusal since the last connection. */
  readonly refused_since: number
  /** The connections that it has lost in a row (state/flapping.ts). */
  readonly drops: number
  readonly drops_since: number
  /** The expiry of the last connection's certificate, on the system clock. */
  readonly certificate_until: number
  readonly timeline: string
}

export const neverSeen: DeviceRecord = {
  first_seen_at: 0,
  connected_at: 0,
  disconnected_at: 0,
  message_at: 0,
  refused_at: 0,
  user_name: "",
  address: "",
  topic: "",
  reason: "",
  refusal: "",
  client_id: "",
  protocol: 0,
  owner_slot: 0,
  is_established: false,
  cause: "",
  refusal_cause: "",
  refused_since: 0,
  drops: 0,
  drops_since: 0,
  certificate_until: 0,
  timeline: ""
}

const usualTimes = ["first_seen_at", "connected_at", "disconnected_at", "message_at", "refused_at"] as const
const brokerTimes = [...usualTimes, "refused_since", "drops_since"] as const
const timeFields = [...brokerTimes, "certificate_until"] as const
export type TimeField = (typeof timeFields)[number]

/** Owners are counted by a hash. A tally for each owner would cost 100 bytes for each device that has its own user. */
const ownerSlots = 256
export const slotOfOwner = (owner: Owner): number => mixed(fnv1a(owner)) % ownerSlots

/** Longer texts are cut, and longer client ids are not listed. */
export const longestText = 256

/** Joins two records of one device. `newer` has the later connection. */
export const joinRecords = (newer: DeviceRecord, older: DeviceRecord): DeviceRecord => {
  const { message_at, topic } = newer.message_at === 0 ? older : newer
  const { cause, disconnected_at, reason } = newer.disconnected_at === 0 ? older : newer
  const { drops, drops_since } = joinDrops(newer, older)
  const { refusal, refusal_cause, refused_at, refused_since } = newer.refused_at >= older.refused_at ? newer : older
  return {
    ...newer,
    first_seen_at: Math.min(newer.first_seen_at, older.first_seen_at || Infinity),
    message_at,
    topic,
    disconnected_at,
    reason,
    refusal,
    refused_at,
    cause,
    refusal_cause,
    refused_since,
    drops,
    drops_since,
    timeline: joinTimelines(newer.timeline, older.timeline),
    is_established: newer.is_established || older.connected_at !== 0
  }
}

/** Moves all times, for a record from a node with another clock. */
export const shifted = (record: DeviceRecord, millis: number): DeviceRecord => {
  const times = brokerTimes.map((field) => [field, record[field] && Math.max(1, record[field] + millis)] as const)
  return { ...record, ...Object.fromEntries(times), timeline: shiftedTimeline(record.timeline, millis) }
}

const fields = Object.keys(neverSeen) as ReadonlyArray<keyof DeviceRecord>

/** The JSON leaves out the fields that are empty. */
export const encodeRecord = (record: DeviceRecord, isOnline: boolean): Uint8Array =>
  Buffer.from(JSON.stringify({ ...record, is_online: isOnline }, (_key, value) => value || undefined))

/** Returns undefined if the record is invalid. A schema would make the start of a large list several times slower. */
export const decodeRecord = (clientId: string, value: Uint8Array) => {
  const read = readRoundedJson(Buffer.from(value.buffer, value.byteOffset, value.length).toString())
  if (typeof read !== "object" || read === null || read instanceof JsonError) return undefined
  const record: DeviceRecord = { ...neverSeen, ...read }
  const isValid = fields.every((field) => typeof record[field] === typeof neverSeen[field])
  return isValid ? { clientId, record, wasOnline: "is_online" in read } : undefined
}

const Flag = { Established: 1, Stored: 2, NotAscii: 4, AllTimes: 8, Timeline: 16 } as const
const timesStart = 7
const timeBytes = 6
const textsStart = (flags: number): number =>
  timesStart + ((flags & Flag.AllTimes) === 0 ? usualTimes : timeFields).length * timeBytes
const scratch = Buffer.allocUnsafeSlow(textsStart(Flag.AllTimes) + 6 * (3 * longestText + 1) + longestTimeline)
const scratchView = new DataView(scratch.buffer, scratch.byteOffset)

/** `index` is the place in `timeFields`. On Bun, `writeUIntBE` is a native call. */
const writeTime = (index: number, millis: number): void => {
  const time = Math.max(0, Math.min(2 ** 48 - 1, Math.round(millis)))
  const at = timesStart + index * timeBytes
  scratchView.setUint16(at, time / 2 ** 32)
  scratchView.setUint32(at + 2, time)
}

/** Most devices leave for one of a few reasons. The number 0 means that the reason stands among the texts. */
const reasons = [""]

const numberOfReason = (reason: string): number => {
  const known = reasons.indexOf(reason)
  if (known >= 0) return known
  // A reason with the port of a client never repeats.
  return reasons.length < 64 && reason.length <= longestText && !/:\d/.test(reason) ? reasons.push(reason) - 1 : 0
}

const cut = (text: string): string => {
  const short = text.length > longestText ? text.slice(0, longestText) : text
  return short.includes("\0") ? short.replaceAll("\0", " ") : short
}

/** `isStored`: the store may have a record of the device, although it is not established. */
export const pack = (record: DeviceRecord, isStored: boolean): string => {
  const number = numberOfReason(record.reason)
  const texts = `${cut(record.user_name)}\0${cut(record.address)}\0${cut(record.topic)}\0${
    number === 0 ? cut(record.reason) : ""
  }\0${cut(record.refusal)}\0${cut(record.client_id)}${record.timeline && `\0${record.timeline}`}`
  const hasAllTimes = (record.refused_since || record.drops_since || record.certificate_until) !== 0
  const layout = (hasAllTimes ? Flag.AllTimes : 0) | (record.timeline === "" ? 0 : Flag.Timeline)
  const length = scratch.write(texts, textsStart(layout))
  scratch[0] = layout | (record.is_established ? Flag.Established : 0) | (isStored ? Flag.Stored : 0) |
    (length === texts.length ? 0 : Flag.NotAscii)
  scratch[1] = record.protocol
  scratch[2] = record.owner_slot
  scratch[3] = number
  scratch[4] = numberOfCause(record.cause)
  scratch[5] = numberOfCause(record.refusal_cause)
  scratch[6] = record.drops
  writeTime(0, record.first_seen_at)
  writeTime(1, record.connected_at)
  writeTime(2, record.disconnected_at)
  writeTime(3, record.message_at)
  writeTime(4, record.refused_at)
  if (hasAllTimes) {
    writeTime(5, record.refused_since)
    writeTime(6, record.drops_since)
    writeTime(7, record.certificate_until)
  }
  return scratch.toString("latin1", 0, textsStart(layout) + length)
}

export const isEstablished = (packed: string): boolean => (packed.charCodeAt(0) & Flag.Established) !== 0

export const mayBeStored = (packed: string): boolean => (packed.charCodeAt(0) & (Flag.Established | Flag.Stored)) !== 0

export const hasNeverConnected = (packed: string): boolean => packed.charCodeAt(1) === 0

export const slotOf = (packed: string): number => packed.charCodeAt(2)

export const causeIn = (packed: string, field: "cause" | "refusal_cause"): string =>
  causeOfNumber(packed.charCodeAt(field === "cause" ? 4 : 5))

export const dropsIn = (packed: string): number => packed.charCodeAt(6)

export const timelineIn = (packed: string): string =>
  (packed.charCodeAt(0) & Flag.Timeline) === 0 ? "" : packed.slice(packed.lastIndexOf("\0") + 1)

export const timeOf = (packed: string, field: TimeField): number => {
  const start = timesStart + timeFields.indexOf(field) * timeBytes
  if (start >= textsStart(packed.charCodeAt(0))) return 0
  let time = 0
  for (let at = start; at < start + timeBytes; at++) time = time * 256 + packed.charCodeAt(at)
  return time
}

const textsOf = (packed: string): string => {
  const bytes = packed.slice(textsStart(packed.charCodeAt(0)))
  return (packed.charCodeAt(0) & Flag.NotAscii) === 0 ? bytes : Buffer.from(bytes, "latin1").toString()
}

/** The user name and the address as one text, for a search. */
export const originOf = (packed: string): string => {
  const texts = textsOf(packed)
  return texts.slice(0, texts.indexOf("\0", texts.indexOf("\0") + 1))
}

export const clientIdOf = (packed: string): string => textsOf(packed).split("\0")[5] ?? ""

export const unpack = (packed: string): DeviceRecord => {
  const [user_name = "", address = "", topic = "", reason = "", refusal = "", client_id = ""] = textsOf(packed).split(
    "\0"
  )
  return {
    first_seen_at: timeOf(packed, "first_seen_at"),
    connected_at: timeOf(packed, "connected_at"),
    disconnected_at: timeOf(packed, "disconnected_at"),
    message_at: timeOf(packed, "message_at"),
    refused_at: timeOf(packed, "refused_at"),
    user_name,
    address,
    topic,
    reason: reasons[packed.charCodeAt(3)] || reason,
    refusal,
    client_id,
    protocol: packed.charCodeAt(1),
    owner_slot: slotOf(packed),
    is_established: isEstablished(packed),
    cause: causeIn(packed, "cause"),
    refusal_cause: causeIn(packed, "refusal_cause"),
    refused_since: timeOf(packed, "refused_since"),
    drops: dropsIn(packed),
    drops_since: timeOf(packed, "drops_since"),
    certificate_until: timeOf(packed, "certificate_until"),
    timeline: timelineIn(packed)
  }
}
