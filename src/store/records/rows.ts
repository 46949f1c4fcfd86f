// Encodes each row of the store as bytes, in the same way for all engines. The key of a row is stored beside these
// bytes. Every later version can read these rows. A different layout needs a new store version.
import { Buffer } from "node:buffer"
import type {
  DeliveryRow,
  DeliveryState,
  RecordRow,
  SessionRow,
  StoredContent,
  StoredDelivery,
  SubscriptionRow
} from "../Engine.ts"
import type { RecordReader } from "./RecordReader.ts"
import type { RecordWriter } from "./RecordWriter.ts"

/** Fields of later versions are at the end, each with its own flag. A row without them has the original layout. */
export const writeSession = (to: RecordWriter, row: SessionRow) => {
  const { clientId, connected, expiresAt, expiryMillis, token = 0, userName, will, zone = "" } = row
  const by = joinOwner(joinTerms(will?.by ?? "", row), row.owner ?? "")
  to.uint8(
    (connected ? 1 : 0) | (will === null ? 0 : 2) | (zone === "" ? 0 : 4) | (by === "" ? 0 : 8) |
      userNameFlag(userName) |
      (token === 0 ? 0 : 64) | (row.outdated === true ? 128 : 0)
  )
  to.float64(expiryMillis)
  to.float64(expiresAt)
  to.text(clientId)
  if (will !== null) {
    to.float64(will.delaySeconds)
    to.float64(will.dueAt)
    to.data(will.packet)
  }
  if (zone !== "") to.text(zone)
  if (by !== "") to.text(by)
  if (typeof userName === "string") to.text(userName)
  if (token !== 0) to.float64(token)
}

const userNameFlag = (userName: SessionRow["userName"]): number =>
  userName === undefined ? 0 : userName === null ? 32 : 16

export const readSession = (from: RecordReader, session: number): SessionRow => {
  const flags = from.uint8()
  const expiryMillis = from.float64()
  const expiresAt = from.float64()
  const clientId = from.text()
  const will = (flags & 2) === 0 ? null : { delaySeconds: from.float64(), dueAt: from.float64(), packet: from.data() }
  const zone = (flags & 4) === 0 ? undefined : from.text()
  const [withTerms, owner] = splitOwner((flags & 8) === 0 ? "" : from.text())
  const [by, terms] = splitTerms(withTerms)
  const userName = (flags & 16) !== 0 ? from.text() : (flags & 32) !== 0 ? null : undefined
  const token = (flags & 64) === 0 ? 0 : from.float64()
  return {
    session,
    clientId,
    expiryMillis,
    expiresAt,
    connected: (flags & 1) !== 0,
    will: will === null || by === "" ? will : { ...will, by },
    ...(zone === undefined ? {} : { zone }),
    ...(userName === undefined ? {} : { userName }),
    ...(token === 0 ? {} : { token }),
    ...((flags & 128) === 0 ? {} : { outdated: true }),
    ...(owner === "" ? {} : { owner }),
    ...terms
  }
}

/** The zeros stand for the items that an array may lack. A JSON string cannot contain this text. */
const afterItems = `,0,0,0,0,0,0,0,0,0,0,"owner",`

/**
 * Puts the owner of a session into the `by` text of its row. A row has no free flag and no length, so an earlier
 * release could not skip a new field. Earlier releases read the same will. They ignore a `by` that is no
 * JSON array, and further items of one.
 */
const joinOwner = (by: string, owner: string): string => {
  if (owner === "") return by
  return by === "" ? `\0${owner}` : by.slice(0, -1) + afterItems + JSON.stringify(owner) + by.slice(-1)
}

const splitOwner = (text: string): readonly [by: string, owner: string] => {
  if (text.startsWith("\0")) return ["", text.slice(1)]
  const at = text.lastIndexOf(afterItems)
  if (at < 0) return [text, ""]
  return [text.slice(0, at) + text.slice(-1), String(JSON.parse(text.slice(at + afterItems.length, -1)))]
}

type Terms = Pick<SessionRow, "expirySetting" | "leftAt" | "reachesTenants" | "userEpoch">

const beforeTerms = `,0,0,0,0,0,0,0,0,0,0,"terms","`

/** Puts the terms into the `by` text in the same way, as in "Infinity 1700000000000 1" or "null ". */
const joinTerms = (by: string, { expirySetting, leftAt, reachesTenants, userEpoch }: Terms): string => {
  if (expirySetting === undefined && (leftAt ?? reachesTenants ?? userEpoch) === undefined) return by
  const reach = reachesTenants === undefined ? "" : Number(reachesTenants)
  const rest = ` ${reach} ${userEpoch ?? ""}`.trimEnd()
  const text = `${expirySetting === undefined ? "" : expirySetting} ${leftAt ?? ""}${rest}`
  return by === "" ? `\x01${text}` : `${by.slice(0, -1)}${beforeTerms}${text}"]`
}

const splitTerms = (text: string): readonly [by: string, terms: Terms] => {
  if (text.startsWith("\x01")) return ["", readTerms(text.slice(1))]
  const at = text.lastIndexOf(beforeTerms)
  return at < 0 ? [text, {}] : [`${text.slice(0, at)}]`, readTerms(text.slice(at + beforeTerms.length, -2))]
}

const readTerms = (text: string): Terms => {
  const [setting = "", leftAt = "", reach = "", epoch = ""] = text.split(" ")
  return {
    ...(setting === "" ? {} : { expirySetting: setting === "null" ? null : Number(setting) }),
    ...(leftAt === "" ? {} : { leftAt: Number(leftAt) }),
    ...(reach === "" ? {} : { reachesTenants: reach === "1" }),
    ...(epoch === "" ? {} : { userEpoch: Number(epoch) })
  }
}

export const writeSubscription = (to: RecordWriter, row: SubscriptionRow): void => {
  const { noLocal, qos, retainAsPublished, retainHandling, bookmark } = row
  to.uint8(
    qos | (noLocal ? 4 : 0) | (retainAsPublished ? 8 : 0) | (retainHandling << 4) |
      (bookmark === undefined ? 0 : 64) |
      (row.isAutomatic ? 128 : 0)
  )
  to.uint32(row.subscriptionIdentifier)
  to.text(row.topicFilter)
  if (bookmark !== undefined) to.text(bookmark)
}

const qualities = [0, 1, 2, 0] as const

export const readSubscription = (from: RecordReader, session: number): SubscriptionRow => {
  const flags = from.uint8()
  const subscriptionIdentifier = from.uint32()
  return {
    session,
    topicFilter: from.text(),
    qos: qualities[flags & 3] ?? 0,
    noLocal: (flags & 4) !== 0,
    retainAsPublished: (flags & 8) !== 0,
    retainHandling: qualities[(flags >> 4) & 3] ?? 0,
    subscriptionIdentifier,
    ...((flags & 64) === 0 ? {} : { bookmark: from.text() }),
    ...((flags & 128) === 0 ? {} : { isAutomatic: true })
  }
}

export const writeMessage = (to: RecordWriter, row: StoredContent): void => {
  to.float64(row.receivedAt)
  to.float64(row.expiresAt)
  to.uint32(row.shape)
  to.text(row.publisher)
  to.data(row.packet)
}

/** A packet of up to `viewBytes` is a view of the reader's bytes, so do not keep it. */
export const readMessage = (from: RecordReader, viewBytes = 0): StoredContent => {
  const receivedAt = from.float64()
  const expiresAt = from.float64()
  const shape = from.uint32()
  const publisher = from.text()
  const view = from.take(from.uint32())
  return { packet: view.length <= viewBytes ? view : new Uint8Array(view), shape, publisher, receivedAt, expiresAt }
}

/** The row without its exchange, as in the format 2. */
export const writeDelivery = (to: RecordWriter, row: DeliveryRow): void => {
  to.uint8((row.qos === 2 ? 1 : 0) | (row.retain ? 2 : 0))
  to.float64(row.message)
  to.text(row.topicFilter)
  to.uint16(row.subscriptionIdentifiers.length)
  for (const identifier of row.subscriptionIdentifiers) to.uint32(identifier)
}

/** Size in bytes of the fields of fixed length that `writeMessage` writes, and with those of `writeDelivery`. */
export const fixedMessageBytes = 28
export const fixedDeliveryBytes = 15 + fixedMessageBytes

/** Size of the fields whose length varies. The limits of a queue count with it. */
export const deliveryBytes = ({ stored, subscriptionIdentifiers, topicFilter }: StoredDelivery): number =>
  stored.packet.length + Buffer.byteLength(stored.publisher) + Buffer.byteLength(topicFilter) +
  4 * subscriptionIdentifiers.length

/** State and packet identifier as one number. 0 means queued, without a packet identifier. */
export const exchangeOf = ({ packetIdentifier, state }: Pick<DeliveryRow, "packetIdentifier" | "state">): number =>
  packetIdentifier * 4 + state

const states: ReadonlyArray<DeliveryState> = [0, 1, 2, 3]

export const stateIn = (exchange: number): DeliveryState => states[exchange & 3] ?? 0

export const readDelivery = (
  from: RecordReader,
  session: number,
  sequence: number,
  exchange: number
): DeliveryRow => {
  const flags = from.uint8()
  const message = from.float64()
  const topicFilter = from.text()
  const count = from.uint16()
  const subscriptionIdentifiers: Array<number> = []
  for (let index = 0; index < count; index++) subscriptionIdentifiers.push(from.uint32())
  return {
    session,
    sequence,
    message,
    qos: (flags & 1) !== 0 ? 2 : 1,
    retain: (flags & 2) !== 0,
    topicFilter,
    subscriptionIdentifiers,
    state: stateIn(exchange),
    packetIdentifier: Math.floor(exchange / 4)
  }
}

export const writeRecord = (to: RecordWriter, { key, kind, value }: RecordRow): void => {
  to.text(kind)
  to.text(key)
  to.data(value)
}

export const readRecord = (from: RecordReader): RecordRow => ({
  kind: from.text(),
  key: from.text(),
  value: from.largeData()
})
