// The result of `publish`.
import type { Decision } from "../../access/rules/Rule.ts"
import type { AckWait } from "./AckWait.ts"

/** Says whether a message was accepted, and what its acknowledgement has to wait for. */
export interface PublishResult {
  /** The reason code of PUBACK and PUBREC. */
  readonly reasonCode: number
  /** How many sessions of this node and how many other nodes got the message. */
  readonly receivers: number
  /** It is used again for the next message. An acknowledgement that has to wait makes its own AckWait from it. */
  readonly wait: AckWait
  /** The access rule that refused the message. */
  readonly denied: Decision | undefined
  /**
   * A bridge has brought a message that was in this broker before. It counts as published, but is not delivered again.
   */
  readonly isRepeated: boolean
  /** The quota or limit that refused the message. Messages of other owners may still pass. */
  readonly quota?: string
  /** A plugin or a source of access rules had no result. The message must get no acknowledgement that hides this. */
  readonly isUndecided?: true
}
