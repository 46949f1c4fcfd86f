// The policies of shared groups, as sessions and queues see them. The interface stands apart because JobPolicies.ts uses
// the services of sessions, which include it.
import type { Finding } from "../../../metrics/Alerts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { Route, Subscriber } from "../../router/Route.ts"
import type { Addressee } from "../giveUp.ts"
import type { InflightEntry } from "../outgoing/InflightWindow.ts"

/** A part of `ClientConnection`. */
export interface MemberConnection {
  readonly sessionId: string
  readonly mountpoint: string
  readonly isEndedByBroker?: boolean
}

export interface Jobs {
  /** True while the member has a job that has failed before. It gets no other one then. */
  isRetrying(member: Subscriber, topicFilter: string): boolean
  /** Ask this last, just before the member gets the message. */
  admits(member: Route, message: Message): boolean
  /** Takes the member's jobs. The result requeues them: call it after `takeBack`, so that they come first. */
  connectionLost(member: Subscriber, connection: MemberConnection): (() => void) | undefined
  /** The member has responded with an error. The caller ends the exchange. False: the group has no dead letters. */
  rejected(entry: InflightEntry, connection: MemberConnection): boolean
  /** The jobs with QoS 2 that their members do not complete. */
  stuckJobs(): Iterable<Finding>
  /** True if the group has given the job up. */
  isKept(key: string, message: Message): boolean
  /**
   * For the next message of a queue. After "dead_letter", the caller removes it in this turn. Undefined: it is no job
   * that the group has given up.
   */
  retryDeadLetter(group: Addressee, message: Message): "dead_letter" | "kept" | undefined
}
