// The body of the frame that tells a peer where to continue its stream, and which store will take the messages.
import * as Layout from "../Layout.ts"
import { positionField } from "./forwardFrames.ts"

/** Identifies a store by the epochs of its node's starts. */
const StoreId = Layout.struct({
  /** See `StoredMember`. */
  since: Layout.uint64,
  /** The last start that the store has committed, and the last one before the present start. 0: there was none. */
  start: Layout.uint64,
  former: Layout.uint64
})
export type StoreId = Layout.Type<typeof StoreId>

/** `store` has one item, or none with database ownership. */
export const FirstPosition = Layout.struct({ position: positionField, store: Layout.list(StoreId) })
