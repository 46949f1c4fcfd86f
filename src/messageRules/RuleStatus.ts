// What `emqttd ctl message-rules`, the HTTP API and the metrics show of a rule.

/** running; troubled: its sink takes nothing now, and the results wait; disabled; faulty: its SQL or template is wrong. */
export type RuleState = "running" | "troubled" | "disabled" | "faulty"

export interface RuleStatus {
  readonly name: string
  readonly state: RuleState
  /** Why it is in this state, in words. "" = running. */
  readonly reason: string
  /** "" = the results are published again. */
  readonly sink: string
  readonly matched: number
  readonly written: number
  readonly retried: number
  readonly setAside: number
  readonly withoutResult: number
  readonly leftOut: number
  /** By the reason for which the rule's session has dropped results. */
  readonly dropped: Readonly<Record<string, number>>
  /** Results that wait for the sink. */
  readonly stored: number
  readonly storedBytes: number
  /** The age of the oldest of them in ms. Undefined: there is none, or it is not known. */
  readonly oldestMillis: number | undefined
}
