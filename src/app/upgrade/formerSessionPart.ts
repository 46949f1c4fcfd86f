// Translates the frames of a session that moves to or from a node of 0.5.0. Their rows have store format 3. Pure.
import type { FrameTranslation } from "../../cluster/links/Link.ts"
import { readSessionPart, sessionFrame } from "../../cluster/sessions/sessionFrames.ts"
import type { SubscriptionRow } from "../../store/Engine.ts"
import {
  currentMessage,
  digestIn,
  readFormerSession,
  readFormerSubscription
} from "../../store/migration/format3/rows.ts"
import { RecordWriter } from "../../store/records/RecordWriter.ts"
import { type RowReaders, rowReaders, type RowWriters, rowWriters } from "../../store/records/rows.ts"
import { formerWriters } from "./formerRows.ts"

/** In a frame, the bookmark in a stream stands within such a filter. */
const bookmarkPrefix = "$share//"

const forFrame = ({ bookmark, ...row }: SubscriptionRow): SubscriptionRow =>
  bookmark === undefined ? row : { ...row, topicFilter: `${bookmarkPrefix}${row.topicFilter}\0${bookmark}` }

const fromFrame = (row: SubscriptionRow): SubscriptionRow => {
  if (!row.topicFilter.startsWith(bookmarkPrefix)) return row
  const [topicFilter = "", bookmark = ""] = row.topicFilter.slice(bookmarkPrefix.length).split("\0")
  return { ...row, topicFilter, bookmark }
}

const writers: RowWriters = {
  ...formerWriters,
  subscription: (to, row) => formerWriters.subscription(to, forFrame(row))
}

const readers: RowReaders = {
  ...rowReaders,
  message: currentMessage,
  session: readFormerSession,
  subscription: (from, session) => fromFrame(readFormerSubscription(from, session)),
  awaitingPubrel: (from) => digestIn(from.float64())
}

/** The sender's time follows the token and the number of the session. */
const sentAt = 16

/** The frame keeps its times, and stays one frame. */
const translate = (body: Uint8Array, from: RowReaders, rows: RowWriters): Buffer => {
  const now = new DataView(body.buffer, body.byteOffset, body.length).getFloat64(sentAt, true)
  const to = new RecordWriter(body.length + 1024)
  sessionFrame(readSessionPart(body, now, from), 0, now, { to, rows, maxBytes: Infinity })
  return Buffer.from(to.written().buffer, 0, to.length)
}

export const sessionPart: FrameTranslation = {
  outgoing: (body) => translate(body, rowReaders, writers),
  incoming: (body) => translate(body, readers, rowWriters)
}
