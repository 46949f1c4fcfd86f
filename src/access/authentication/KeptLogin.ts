// The broker keeps this much of a login at a back end, so that it can look the user up again while the client is connected.
// Invariant: it has neither the password nor the stored hash.
import { createHmac, randomBytes } from "node:crypto"

/** The values for the placeholders of queries and requests. */
interface ClientNames {
  readonly clientId: string
  readonly userName: string | undefined
  readonly address: string
  readonly listener: string
  readonly certificateName: string | undefined
  readonly certificateSubject: string | undefined
}

export interface KeptLogin {
  readonly credentials: ClientNames & { readonly password: undefined }
  /** The user name that was checked. The client may have given another one. */
  readonly userName: string | undefined
  readonly superuser: boolean
  /** The `fingerprintOf` the user's record. Undefined if the back end does not show it without the password. */
  readonly fingerprint?: string | undefined
  /** True if the query for superusers has found a row, even one that says no. */
  readonly isListed?: boolean
  /** Set when a look-up has found that the login does not hold any more. */
  isRevoked?: true
}

export const withoutPassword = (
  { address, certificateName, certificateSubject, clientId, listener, userName }: ClientNames
): KeptLogin["credentials"] => ({
  address,
  certificateName,
  certificateSubject,
  clientId,
  listener,
  userName,
  password: undefined
})

const secret = randomBytes(32)

/** A record may have a plain password. The result depends on a secret of this process, so it cannot be guessed back. */
export const fingerprintOf = (record: ReadonlyArray<unknown>): string =>
  createHmac("sha256", secret).update(JSON.stringify(record)).digest().toString("base64", 0, 12)

export const userIsGone = "there is no such user any more"
export const userHasChanged = "the password or the record of its user has changed"
export const noSuperuser = "it is no longer a superuser"
