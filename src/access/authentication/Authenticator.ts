// An authenticator is one step of the authentication chain. It is asked who a client is, and returns allow, deny or
// ignore. The folder `authenticators` has a file for each type. A failure or a time-out never counts as an allow.
import type { Effect } from "effect"
import type { Applicant } from "../../base/otp/AdmissionQueue.ts"
import type { TenantKey } from "../../config/tenantNames.ts"
import { ReasonCode, type RefusalCause } from "../../mqtt/ReasonCode.ts"
import type { RuleFile, Subject } from "../rules/Rule.ts"
import type { Claims, Signer } from "../tokens/claims.ts"
import type { KeptLogin } from "./KeptLogin.ts"
import type { PasswordHash } from "./passwords/PasswordHash.ts"

/** The claims of a client in its CONNECT, and what the listener knows about it. */
export interface Credentials {
  readonly clientId: string
  /** True if the client gave no client id and the server chose `clientId`. */
  readonly assigned?: boolean
  readonly userName: string | undefined
  readonly password: Uint8Array | undefined
  /** True if `password` is the Authentication Data of the method "JWT". Then it is the token, whatever `from` says. */
  readonly isToken?: boolean
  /** The address of the socket's other end. */
  readonly address: string
  readonly listener: string
  /** The common name in a certificate that the listener has verified. */
  readonly certificateName: string | undefined
  readonly certificateSubject: string | undefined
  readonly certificateThumbprint?: string | undefined
  /** Whether `userName` is from a certificate that the listener has verified (`listeners.*.certificate_as`). */
  readonly isNameCertified?: boolean
  readonly protocolVersion: 3 | 4 | 5
  /** True for an HTTP client whose credentials were right before. They are no guess, so no pause holds for them. */
  readonly isRecheck?: boolean
  /** The stored hash, if it is known beforehand. A remembered result then holds only until the password changes. */
  readonly storedHash?: string | undefined
}

export interface Allow {
  readonly _tag: "Allow"
  readonly superuser: boolean
  /** The user name that was checked, as the source spells it. Undefined means that none was checked. */
  readonly userName?: string | undefined
  /** The name of the client's tenant. `userName` is then the name within that tenant. */
  readonly tenant?: string | undefined
  /** Set if the login is stored for one generation of that tenant. */
  readonly tenantKey?: TenantKey | undefined
  /** That of the authenticator. */
  readonly tenantSource?: string | undefined
  /** The table of a token's issuer. */
  readonly source?: string | undefined
  /** The login is bound to this client id, which replaces the one that the client gave. */
  readonly clientId?: string | undefined
  /** Access rules for this client alone, from claims of a JWT. They are asked before all other sources. */
  readonly rules?: RuleFile | undefined
  /** The claims of a verified token. */
  readonly claims?: Claims | undefined
  readonly signer?: Signer | undefined
  /** Set if `lookUp` of the authenticator can find out whether the login still holds. */
  readonly login?: KeptLogin | undefined
  /** The connection ends at this time, in ms since 1970. Undefined means never. */
  readonly expiresAt?: number | undefined
}

export interface Deny {
  readonly _tag: "Deny"
  /**
   * 0x86 for a wrong password, 0x87 for a client that may not connect. The code for MQTT 3.x clients is derived from
   * it.
   */
  readonly reasonCode: number
  /** For the operator's log. It never contains a secret. */
  readonly reason: string
  readonly cause?: RefusalCause
  /** Set if the broker is busy only for this client or its address. */
  readonly blame?: "client"
  /** True if nothing has checked the password, or if it is a genuine token. Such an attempt leads to no pause. */
  readonly isNoGuess?: boolean
  /** True if the refusal is worth remembering, although its authenticator is not `cacheable`. */
  readonly isCostly?: boolean
}

/** This authenticator does not know the client, so the next one is asked. */
export interface Ignore {
  readonly _tag: "Ignore"
  /** The cause of the refusal, if no later authenticator knows the client either. */
  readonly cause?: RefusalCause
  /** A sentence for the reason of that refusal, if the client has probably made a mistake. */
  readonly hint?: string
}

export type AuthResult = Allow | Deny | Ignore

/** The result of the chain. `by` names the authenticator that gave it, for the log. It is "" if none did. */
export type Verdict = (Allow | Deny) & { readonly by: string }

export const deny = (reasonCode: number, reason: string): Deny => ({ _tag: "Deny", reasonCode, reason })
export const ignore: Ignore = { _tag: "Ignore" }
export const unknownUser: Ignore = { _tag: "Ignore", cause: "unknown_user" }
export const unknownClientId: Ignore = { _tag: "Ignore", cause: "unknown_client_id" }
export const noUserName: Ignore = { _tag: "Ignore", cause: "no_user_name" }
/** An allow without a user name, because none was checked. */
export const allow: Allow = { _tag: "Allow", superuser: false }

/** The login of a client that has come through the admin socket. No chain is asked, and no setting revokes it. */
export const ownerLogin: Verdict = { _tag: "Allow", superuser: true, by: "data_directory" }

/**
 * Returns the user name that counts for access rules, mount points, bans and sessions. A name that the client only
 * claims does not count. Otherwise a client that is let in without a password could take the rights of any user.
 */
export const checkedUserName = (
  { isNameCertified, userName }: Pick<Credentials, "isNameCertified" | "userName">,
  { userName: checked }: Pick<Allow, "userName">
): string | undefined => checked ?? (isNameCertified === true ? userName : undefined)

/**
 * A back end cannot be reached or its result makes no sense. `message` is one line for the operator.
 * `authentication.on_failure` says what it means for the client.
 */
export interface AuthenticatorFailure {
  readonly _tag: "AuthenticatorFailure"
  readonly message: string
  /** True if the back end was not asked because of an overload. The client is told to come again. */
  readonly isBusy?: true
}

export const authenticatorFailure = (message: string): AuthenticatorFailure => ({
  _tag: "AuthenticatorFailure",
  message
})

/** A client that was allowed to connect, with its checked names. */
export type AdmittedClient = Pick<Credentials, "clientId" | "userName" | "address" | "listener" | "certificateName"> & {
  readonly certificateSubject?: string | undefined
  readonly alternativeName?: string | undefined
  readonly superuser: boolean
  readonly signer?: Signer | undefined
  readonly tenant?: TenantKey | undefined
}

export interface Authenticator {
  /** Names the authenticator in the log and in counters: "password_file etc/passwd", "http", "postgres". */
  readonly name: string
  /** True if an allow costs a request or much CPU, so the chain may remember it for a limited time. */
  readonly cacheable: boolean
  /** True if its listeners offer the authentication method "JWT". */
  readonly verifiesTokens?: boolean
  /** If it names tenants: the settings that decide how, as one text. Its clients are disconnected if the text changes. */
  readonly tenantSource?: string | undefined
  /** Replaces that comparison. `tenant` is the name that this authenticator gave to a connected client. */
  readonly keepsTenant?: (tenant: string | undefined, client: Pick<Subject, "claims" | "signer">) => boolean
  /** The chain skips the authenticator for a client if this returns false. */
  readonly concerns?: (credentials: Credentials) => boolean
  /** Returns at once, or with an Effect if it takes time. Never throws. */
  check(credentials: Credentials): AuthResult | Effect.Effect<AuthResult, AuthenticatorFailure>
  /**
   * Says whether the Effect of `check` would be refused by its queue. The refusal then needs no fiber, which leaves the
   * CPU to the checks.
   */
  readonly refusalOf?: (applicant: Applicant) => Deny | undefined
  /** For an authenticator that has all its users in memory: returns the hash of this client's user, if there is one. */
  readonly hashOf?: (credentials: Credentials) => PasswordHash | undefined
  /**
   * Called after a reload for each client that this type of authenticator has allowed. Returns true if the client may
   * stay with the same rights. It must return at once, without the password. Without this method, all clients stay.
   */
  stillAllows?(who: AdmittedClient): boolean
  /**
   * Asks the back end again about a connected client that this type of authenticator has allowed. Gives the reason why
   * the client must go, or undefined if it may stay.
   */
  lookUp?(login: KeptLogin): Effect.Effect<string | undefined, AuthenticatorFailure>
  /** Runs while the authenticator is in force, and not for a dry run. */
  readonly background?: Effect.Effect<void>
}

export const wrongPassword = deny(ReasonCode.BadUserNameOrPassword, "wrong password")
export const noPassword: Deny = { ...wrongPassword, cause: "no_password" }
