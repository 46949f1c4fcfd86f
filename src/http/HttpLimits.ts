// The limits of an HTTP server. They protect the broker from clients that send much, or slowly, or nothing.
export interface HttpLimits {
  /** True if no setting changes these limits. A refusal then names none. */
  readonly isFixed?: boolean
  readonly maxConnections: number
  /** Requests that are served at the same time. A streamed response stops counting when its stream begins. */
  readonly maxRequests: number
  readonly maxHeaderBytes: number
  /** Size limit of one body. */
  readonly maxBodyBytes: number
  /** Size limit of the bodies of all requests together. */
  readonly maxBodyMemoryBytes: number
  /** Time limit for the client to send a whole request. */
  readonly requestMillis: number
  /** Time without a request after which a connection is closed. */
  readonly idleMillis: number
  /** Time limit for a client that does not read its response. */
  readonly sendMillis: number
  /** Time limit for a client that does not close its side of the connection. */
  readonly closeMillis: number
}
