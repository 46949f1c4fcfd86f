// Why a client is turned away.

export interface Refusal {
  readonly reasonCode: number
  /** For the log. MQTT 5 clients are told the same, unless `told` is there. */
  readonly reason: string
  readonly told?: string
}
