// The reason why the broker refuses a client.

export interface Refusal {
  readonly reasonCode: number
  /** For the log. MQTT 5 clients get the same text, unless `reasonForClient` is set. */
  readonly reason: string
  readonly reasonForClient?: string
}
