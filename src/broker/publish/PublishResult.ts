// The result of `publish`.
import type { Decision } from "../../access/rules/Rule.ts"
import type { Recorded } from "../../mqtt/Message.ts"
import type { Forward } from "../router/RemoteRoutes.ts"

/** Says whether a message was accepted, and what its acknowledgement has to wait for. */
export interface PublishResult {
  /** The reason code of PUBACK and PUBREC. */
  readonly reasonCode: number
  /** How many sessions of this node and how many other nodes got the message. */
  readonly receivers: number
  /** The acknowledgement waits until the store has committed this batch; 0: nothing was recorded. */
  readonly batch: number
  /** The acknowledgement waits for these acks of other nodes; null: it waits for none. */
  readonly forward: Forward | null
  /** The access rule that refused the message. */
  readonly denied: Decision | undefined
  /**
   * A bridge has brought a message that was in this broker before. It counts as published, but is not delivered again.
   */
  readonly isRepeated: boolean
  /** The store's record of the delivered message. A plugin may have replaced the published message with this one. */
  readonly recorded: Recorded | undefined
  /** The quota or limit that refused the message. Messages of other owners may still pass. */
  readonly quota?: string
  /** A plugin had no result. The message must get no acknowledgement that hides this. */
  readonly isUndecided?: true
}
