// The authentication method "JWT" of MQTT 5. A client sends its token as Authentication Data: in CONNECT, and in AUTH
// before the token expires (section 4.12.1). The chain of authenticators checks each token as it does a password.
// Invariants: one renewal runs at a time. The client keeps its identity. It has the rights of its old token until the
// new one is verified, and gets its AUTH when the new rights are in force.
import { isDeepStrictEqual } from "node:util"
import { strangersRefused } from "../../../access/alerts.ts"
import {
  type Authentication,
  type Awaited,
  chainFor,
  type Verdict
} from "../../../access/authentication/Authentication.ts"
import { type Allow, checkedUserName, type Credentials } from "../../../access/authentication/Authenticator.ts"
import { parseClaims, withToken } from "../../../access/rules/clientClaims.ts"
import type { Subject } from "../../../access/rules/Rule.ts"
import { isNamedByAuthenticator } from "../../../access/tenants/TenantGate.ts"
import { TokenBucket } from "../../../base/std/TokenBucket.ts"
import { shortUserName, tenantNameOf } from "../../../config/tenantNames.ts"
import { encodeAuth } from "../../../mqtt/encodeControl.ts"
import type { Auth } from "../../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import { validateAuth } from "./EnhancedAuth.ts"

export const tokenMethod = "JWT"

export interface Renewing {
  readonly services: ConnectionServices
  wake(): void
}

/** `subject` is the former object if the rights are the same. */
interface Renewed {
  readonly _tag: "Renewed"
  readonly subject: Subject
  /** In ms since 1970. Undefined means never. */
  readonly expiresAt: number | undefined
}

/** The client gets only the reason code. The log has the reason. */
interface Refused {
  readonly _tag: "Refused"
  readonly reasonCode: number
  readonly reason: string
  readonly detail: string
}

type State =
  | { readonly _tag: "Idle" }
  | { readonly _tag: "Asking"; readonly awaited: Awaited }
  | { readonly _tag: "Decided"; readonly token: Uint8Array; readonly chain: Authentication; readonly verdict: Verdict }
  /** The chain had no result, or the client renews too often. */
  | { readonly _tag: "Retrying"; readonly token: Uint8Array; readonly at: number }
  /** The session applies the new rights. */
  | { readonly _tag: "Applying" }

const idle: State = { _tag: "Idle" }

/** The back-off after the chain was busy or had no keys, in ms. The old token is still valid, so the client stays. */
const retryMillis = 1_000

/** Each renewal costs a signature check, and may write the will to disk. Further ones wait. */
const renewalsPerSecond = 1
const renewalsAtOnce = 10

/** It is smaller than the CONNACK that the client has taken, so it fits its Maximum Packet Size. */
const success = encodeAuth(ReasonCode.Success, { authenticationMethod: tokenMethod })

/** Without this check, "anonymous" would allow a client that sends any text as its token. */
export const requireToken = (verdict: Verdict): Verdict =>
  verdict._tag === "Deny" || verdict.claims !== undefined ? verdict : {
    _tag: "Deny",
    reasonCode: ReasonCode.NotAuthorized,
    reason: `the method ${tokenMethod} needs a token as Authentication Data, and ${verdict.by} has verified none`,
    by: verdict.by
  }

export class TokenRenewal {
  readonly method = tokenMethod
  /** CONNACK has no Authentication Data. */
  readonly lastData = undefined
  private readonly connection: Renewing
  /** The credentials of CONNECT, without the token. */
  private readonly credentials: Credentials
  private state = idle
  /** The first renewal makes it. */
  private rate: TokenBucket | undefined = undefined

  constructor(connection: Renewing, credentials: Credentials) {
    this.connection = connection
    this.credentials = { ...credentials, password: undefined }
  }

  /** The time at which `poll` has work although no result has come, in ms. */
  get dueAt(): number {
    return this.state._tag === "Retrying" ? this.state.at : Infinity
  }

  /** Begins a renewal. The connection goes on with other packets, and calls `poll`. Throws ProtocolError. */
  onAuth(packet: Auth, subject: Subject): void {
    validateAuth(packet, tokenMethod, this.state !== idle ? "server" : "nobody")
    const token = Uint8Array.from(packet.authenticationData ?? [])
    const { counters, scheduler: { now } } = this.connection.services
    const rate = this.rate ??= new TokenBucket(renewalsPerSecond, renewalsAtOnce, now)
    const waitMillis = rate.waitMillis(now)
    rate.owe(1, now)
    if (waitMillis === 0) return this.ask(token, subject)
    counters.token_renewals_delayed_total++
    this.state = { _tag: "Retrying", token, at: now + waitMillis }
  }

  /** Returns undefined while there is no result. */
  poll(subject: Subject): Renewed | Refused | undefined {
    const { connection: { services: { scheduler } }, state } = this
    if (state._tag === "Retrying" && scheduler.now >= state.at) return this.ask(state.token, subject)
    if (state._tag !== "Decided") return undefined
    const { chain, token, verdict } = state
    // A reload has replaced the chain, perhaps because it withdraws the key.
    if (chain !== this.chain) return this.ask(token, subject)
    if (verdict._tag === "Deny" && isTemporary(verdict.reasonCode)) {
      this.state = { _tag: "Retrying", token, at: scheduler.now + retryMillis }
      return undefined
    }
    this.state = { _tag: "Applying" }
    const checked = requireToken(verdict)
    if (checked._tag === "Deny") return this.refuse(subject, checked.reason)
    const error = this.errorOf(subject, checked)
    if (error !== undefined) return this.refuse(subject, error)
    const { expiresAt, rules, superuser } = checked
    const next = withToken({ ...subject, superuser, rules }, checked)
    return { _tag: "Renewed", subject: isDeepStrictEqual(next, subject) ? subject : next, expiresAt }
  }

  /** The new rights are in force. Returns the AUTH for the client [MQTT5-4.12.0-5]. */
  applied(): Uint8Array {
    this.state = idle
    this.connection.services.counters.tokens_renewed_total++
    return success
  }

  /** The connection is over. */
  cancel(): void {
    if (this.state._tag === "Asking") this.state.awaited.cancel()
    this.state = idle
  }

  private get chain(): Authentication {
    return chainFor(this.connection.services.authentication, this.credentials.listener)
  }

  private ask(token: Uint8Array, { clientId }: Subject): undefined {
    const { chain } = this
    const decide = (verdict: Verdict): void => {
      this.state = { _tag: "Decided", token, chain, verdict }
      this.connection.wake()
    }
    this.state = idle
    // A failure ends the connection, so a renewal is no way to guess. Wrong passwords of others must not pause it.
    const result = chain.ask(
      { ...this.credentials, clientId, assigned: false, password: token, isRecheck: true },
      decide
    )
    if (result._tag !== "Awaited") decide(result)
    else if (this.state === idle) this.state = { _tag: "Asking", awaited: result }
  }

  /** Returns why the client may not go on with this valid token. */
  private errorOf(subject: Subject, allow: Verdict & Allow): string | undefined {
    const { authentication, bans } = this.connection.services
    const { address = "", claims = "{}", clientId, tenant } = subject
    const userName = subject.userName && shortUserName(subject.userName, tenant)
    const named = tenant && isNamedByAuthenticator(subject) ? tenantNameOf(tenant) : undefined
    if (allow.tenant !== named) return "the token is for another tenant"
    if (checkedUserName(this.credentials, allow) !== userName) return "the token is for another user"
    if ((allow.clientId ?? clientId) !== clientId) return "the token is for another client id"
    // Two issuers may give out the same name, and a name may pass to another subject.
    const former = parseClaims(claims)
    const other = ["iss", "sub"].find((name) => !isDeepStrictEqual(former[name], allow.claims?.[name]))
    if (other !== undefined) return `the token has another ${other} than that of CONNECT`
    // The result may have waited for a packet.
    const { by, signer, superuser } = allow
    if (!this.chain.stillAllows(by, { ...this.credentials, clientId, userName, signer, superuser })) {
      return `${by} does not allow it any more`
    }
    return (bans.refusal({ ...subject, address }) ?? authentication.refusalOfUser?.(subject))?.reason
  }

  /** [MQTT5-4.12.1-2] */
  private refuse({ address, clientId, userName }: Subject, reason: string): Refused {
    const { counters, log } = this.connection.services
    counters.token_renewals_refused_total++
    log.warning("token not renewed", { client_id: clientId, user_name: userName, address, reason }, strangersRefused)
    const reasonCode = ReasonCode.NotAuthorized
    return { _tag: "Refused", reasonCode, reason: reasonName(reasonCode), detail: `token not renewed: ${reason}` }
  }
}

const isTemporary = (reasonCode: number): boolean =>
  reasonCode === ReasonCode.ServerBusy || reasonCode === ReasonCode.ServerUnavailable
