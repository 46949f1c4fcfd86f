// Describes a request that is refused before it reaches its handler. The reason goes to the client and to the log.
export interface HttpError {
  readonly status: number
  readonly reason: string
  /** The setting whose limit was reached, such as "http.max_body". */
  readonly limit?: string | undefined
  /** The principal that has used its share of the limit. Only the log names it. */
  readonly principal?: string | undefined
}
