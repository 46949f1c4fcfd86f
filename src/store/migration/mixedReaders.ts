// Reads each row of a store in the format that it has. Pure.
import { type RowReaders, rowReaders } from "../records/rows.ts"
import {
  currentMessage,
  digestIn,
  isFormerPubrel,
  isFormerSession,
  isFormerSubscription,
  readFormerSession,
  readFormerSubscription
} from "./format3/rows.ts"
import { currentRecord } from "./records/currentRecord.ts"

export const mixedReaders: RowReaders = {
  session: (from, session) => (isFormerSession(from) ? readFormerSession : rowReaders.session)(from, session),
  subscription: (from, session, end = from.bytes.length) =>
    isFormerSubscription(from, end) ? readFormerSubscription(from, session) : rowReaders.subscription(from, session),
  awaitingPubrel: (from, end = from.bytes.length) =>
    isFormerPubrel(from, end) ? digestIn(from.float64()) : rowReaders.awaitingPubrel(from),
  message: currentMessage,
  record: currentRecord
}
