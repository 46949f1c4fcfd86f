// Reads the rows of the formats 1 to 3, which releases up to 0.5.0 have written. These rows have no tagged fields, so
// later facts hide in the values of earlier ones. Pure.
// Invariant: no row of format 4 looks like one of these. So a store may have both, and a row may be converted twice.
import { splitAttempts } from "../../../mqtt/Attempts.ts"
import type { SessionRow, StoredContent, SubscriptionRow } from "../../Engine.ts"
import type { RecordReader } from "../../records/RecordReader.ts"
import { filterAt, readSubscriptionHead, sessionMark } from "../../records/rows.ts"

export const SessionFlag = {
  Connected: 1,
  Will: 2,
  Zone: 4,
  By: 8,
  UserName: 16,
  NoUserName: 32,
  Token: 64,
  Outdated: 128
} as const

/** `sessionMark` has both flags for the user name. */
export const isFormerSession = ({ bytes, offset }: RecordReader): boolean => bytes[offset] !== sessionMark

export const readFormerSession = (from: RecordReader, session: number): SessionRow => {
  const flags = from.uint8()
  const has = (flag: number) => (flags & flag) !== 0
  const expiryMillis = from.float64()
  const expiresAt = from.float64()
  const clientId = from.text()
  const will = has(SessionFlag.Will)
    ? { delaySeconds: from.float64(), dueAt: from.float64(), packet: from.data() }
    : null
  const zone = has(SessionFlag.Zone) ? from.text() : undefined
  const [withTerms, owner] = splitOwner(has(SessionFlag.By) ? from.text() : "")
  const [by, terms] = splitTerms(withTerms)
  const userName = has(SessionFlag.UserName) ? from.text() : has(SessionFlag.NoUserName) ? null : undefined
  const token = has(SessionFlag.Token) ? from.float64() : 0
  return {
    session,
    clientId,
    expiryMillis,
    expiresAt,
    connected: has(SessionFlag.Connected),
    will: will === null || by === "" ? will : { ...will, by },
    ...(zone === undefined ? {} : { zone }),
    ...(userName === undefined ? {} : { userName }),
    ...(token === 0 ? {} : { token }),
    ...(has(SessionFlag.Outdated) ? { outdated: true } : {}),
    ...(owner === "" ? {} : { owner }),
    ...terms
  }
}

/** The `by` of a will is a JSON array. These texts add the terms and then the owner to it. No JSON string contains them. */
export const beforeOwner = `,0,0,0,0,0,0,0,0,0,0,"owner",`
export const beforeTerms = `,0,0,0,0,0,0,0,0,0,0,"terms","`

const splitOwner = (text: string): readonly [by: string, owner: string] => {
  if (text.startsWith("\0")) return ["", text.slice(1)]
  const at = text.lastIndexOf(beforeOwner)
  if (at < 0) return [text, ""]
  return [text.slice(0, at) + text.slice(-1), String(JSON.parse(text.slice(at + beforeOwner.length, -1)))]
}

export type Terms = Pick<SessionRow, "expirySetting" | "leftAt" | "reachesTenants" | "staleFrom">

const splitTerms = (text: string): readonly [by: string, terms: Terms] => {
  if (text.startsWith("\x01")) return ["", readTerms(text.slice(1))]
  const at = text.lastIndexOf(beforeTerms)
  return at < 0 ? [text, {}] : [`${text.slice(0, at)}]`, readTerms(text.slice(at + beforeTerms.length, -2))]
}

/** Such as "Infinity 1700000000000 1" or "null ". */
const readTerms = (text: string): Terms => {
  const [setting = "", leftAt = "", reach = "", stale = ""] = text.split(" ")
  return {
    ...(setting === "" ? {} : { expirySetting: setting === "null" ? null : Number(setting) }),
    ...(leftAt === "" ? {} : { leftAt: Number(leftAt) }),
    ...(reach === "" ? {} : { reachesTenants: reach === "1" }),
    ...(stale === "" ? {} : { staleFrom: Number(stale) })
  }
}

export const withBookmark = 64

/** In format 4, this flag is never set, and at least the end of the fields follows the filter. */
export const isFormerSubscription = (from: RecordReader, end: number): boolean => {
  const start = from.offset
  const flags = from.uint8()
  from.offset = start + filterAt
  const afterFilter = from.uint32() + from.offset
  from.offset = start
  return (flags & withBookmark) !== 0 || afterFilter === end
}

export const readFormerSubscription = (from: RecordReader, session: number): SubscriptionRow => {
  const hasBookmark = ((from.bytes[from.offset] ?? 0) & withBookmark) !== 0
  const row = readSubscriptionHead(from, session)
  return hasBookmark ? { ...row, bookmark: from.text() } : row
}

/** The row is one float, whose last byte has its exponent. In format 4 the last byte ends the fields. */
export const isFormerPubrel = ({ bytes }: RecordReader, end: number): boolean => bytes[end - 1] !== 0

/** The row has a multiple of this for a digest. It does not change when a move adds the difference of two clocks. */
export const digestUnit = -(2 ** 100)
/** `unrecordedDigest` of session/AwaitingPubrel.ts. */
const unrecordedDigest = 2

/** Before 0.4.0, `since` was the time of the message. */
export const digestIn = (since: number): number => since > digestUnit ? unrecordedDigest : (since / digestUnit - 1) | 0

/**
 * The publisher may begin with the attempts of a job. U+0000 may follow it, and then either an owner, or the three parts
 * of an id. Returns the same object if nothing is hidden.
 */
export const currentMessage = <Row extends StoredContent>(row: Row): Row => {
  const job = splitAttempts(row.publisher)
  if (job === undefined && !row.publisher.includes("\0")) return row
  const [publisher = "", first, epoch, sequence] = (job?.publisher ?? row.publisher).split("\0")
  const hidden = first === undefined
    ? {}
    : epoch === undefined
    ? { owner: first }
    : { id: { node: first, epoch: Number(epoch), sequence: Number(sequence) } }
  return { ...row, ...job, publisher, ...hidden }
}
