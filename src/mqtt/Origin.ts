// The publisher of a message, as the entrance has checked it. All messages of a connection share one object.
// Invariant: nobody finds a publisher by its client id, because another client may have this id by now.

export interface Identity {
  /** In the form of a session id (config/sessionIds.ts). */
  readonly clientId: string
  /** Undefined if the broker has not accepted a name. */
  readonly userName: string | undefined
  readonly address: string | undefined
  /** The authenticator that allowed the client. "anonymous" may accept a name without checking it. */
  readonly by?: string | undefined
  /** The owner, if the other fields do not show it (ledger/Owner.ts). */
  readonly owner?: string | undefined
}

/**
 * A text is a publisher of which only the client id is known: the broker itself (""), a message rule, a plugin, and the
 * publisher of a message from the store or from another node.
 */
export type Origin = Identity | string
