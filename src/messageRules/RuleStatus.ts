// The status of a message rule, for `emqttd ctl message-rules`, the HTTP API and the metrics.
import type { UnreadableExample } from "./RuleNotices.ts"

/** "troubled" means that the sink fails and the results wait. "faulty" means that the SQL or a template is wrong. */
export type RuleState = "running" | "troubled" | "disabled" | "faulty"

export interface RuleStatus {
  readonly name: string
  readonly state: RuleState
  /** Why it is in this state, in words. "" = running. */
  readonly reason: string
  /** The words of the sink about its failure. They may quote payloads. */
  readonly sinkResponse: string | undefined
  /** The sink is tried again within this time. Undefined unless the rule pauses after a failure. */
  readonly retryMillis: number | undefined
  /** The warnings about the rule, one line each. */
  readonly warnings: ReadonlyArray<string>
  /** "" = the results are published again. */
  readonly sink: string
  readonly matched: number
  readonly written: number
  readonly retried: number
  readonly deadLetters: number
  readonly withoutResult: number
  readonly leftOut: number
  /** Messages that the rule could not read as JSON. */
  readonly unreadable: number
  readonly lastUnreadable: UnreadableExample | undefined
  /** The number of results that the rule's session has dropped, by reason. */
  readonly dropped: Readonly<Record<string, number>>
  /** Results that wait for the sink. */
  readonly stored: number
  readonly storedBytes: number
  /** The age of the oldest of them in ms. Undefined: there is none, or it is not known. */
  readonly oldestMillis: number | undefined
}
