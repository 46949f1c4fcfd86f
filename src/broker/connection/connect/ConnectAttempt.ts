// The state of one CONNECT until its CONNACK: the results of the checks (checks.ts), and the request to authentication.
// The connection drops it with CONNACK, so passwords and wills do not stay in memory.
// Authentication is asked once, and the request is cancelled if the client leaves.
import {
  type Authentication,
  type Awaited,
  chainFor,
  credentialsKey,
  type Verdict
} from "../../../access/authentication/Authentication.ts"
import { checkedUserName, type Credentials, ownerLogin } from "../../../access/authentication/Authenticator.ts"
import { withToken } from "../../../access/rules/clientClaims.ts"
import type { Subject } from "../../../access/rules/Rule.ts"
import type { Identity } from "../../../access/tenants/TenantGate.ts"
import { isStoredLogin } from "../../../access/users/User.ts"
import type { ClientTrust } from "../../../base/platform/ClientTrust.ts"
import type { TcpSocket } from "../../../base/platform/Tcp.ts"
import type { ListenerSettings } from "../../../config/Settings.ts"
import { qualifiedUserName, type TenantKey } from "../../../config/tenantNames.ts"
import type { Auth, Connect } from "../../../mqtt/Packet.ts"
import { type MqttRefusal, ReasonCode } from "../../../mqtt/ReasonCode.ts"
import { noMount } from "../../session/mountpoint.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"
import { EnhancedAuth, type EnhancedStep } from "./EnhancedAuth.ts"
import { requireToken, tokenMethod, TokenRenewal } from "./TokenRenewal.ts"

export interface Connecting {
  readonly services: ConnectionServices
  readonly socket: Pick<TcpSocket, "remoteAddress" | "isOwner" | "onlyTenant" | "peerCertificate">
  /** That of its listener. */
  readonly trust?: ClientTrust | undefined
  /** Set if the listener refuses this client. */
  readonly refusal: MqttRefusal | undefined
  wake(): void
}

type Allowed = Extract<Verdict, { readonly _tag: "Allow" }>

/**
 * `Awaited` and `Send` say that the result comes later: from an authenticator, or from the client in an AUTH packet.
 */
type AuthStep = Verdict | EnhancedStep | Awaited

interface AskedPlugins {
  waits: boolean
  hasResult: boolean
  refusal: MqttRefusal | undefined
  tenant?: string | undefined
  cancel?: () => void
}

/** In bytes. A longer password is a token. */
const longestGuess = 100

export class ConnectAttempt {
  readonly connection: Connecting
  readonly listener: ListenerSettings
  /** The packet as the client sent it. A check may replace a name or the will topic. */
  connect: Connect
  /**
   * The client id. It comes from the client, its certificate, the server or authentication. The last source that sets
   * it wins.
   */
  clientId: string
  /** Undefined until authentication has checked a name. A name that the client only claims gives it no rights. */
  userName: string | undefined = undefined
  /** Undefined until authentication has named one, and for the clients of the operator. */
  tenant: TenantKey | undefined = undefined
  private tenantSource: string | undefined = undefined
  /** The user name in `connect` is from a certificate that the listener has verified. */
  isNameCertified = false
  /**
   * For the log: the names that the client and its certificate claim. After all checks the connection puts the checked
   * names here.
   */
  names: Pick<Subject, "clientId" | "userName">
  allowed: Allowed | undefined = undefined
  mount = noMount
  expiryMillis = 0
  keepAliveSeconds = 0
  passed = 0
  /** Set if the packet has waited through a pause of the process. A slow login must not make it look new. */
  readonly arrivalToken: number | undefined
  /** Set for a client that names an authentication method. The connection keeps it after CONNACK. */
  enhanced: EnhancedAuth | TokenRenewal | null = null
  /** A result that has come later. */
  private result: Verdict | EnhancedStep | undefined = undefined
  private chain: Authentication | undefined = undefined
  private awaited: Awaited | undefined = undefined
  /** Set once the plugins have been asked. `waits` is true if the checks continue when their result arrives. */
  private asked: AskedPlugins | undefined = undefined

  constructor(packet: Connect, listener: ListenerSettings, connection: Connecting) {
    this.connect = packet
    this.clientId = packet.clientId
    this.names = { clientId: packet.clientId, userName: packet.username }
    this.listener = listener
    this.connection = connection
    const { reconciler } = connection.services.cluster
    this.arrivalToken = reconciler?.readsOldInput === true ? reconciler.arrivalToken() : undefined
  }

  /** Asks who the client is. The check calls this again when a later result is there. */
  authenticate(): AuthStep {
    if (this.result === undefined) return this.ask()
    this.awaited = undefined
    return this.asOfNow(this.result)
  }

  /** Asks the plugins whether the client may connect. The check calls this again when a later result is there. */
  askPlugins(): MqttRefusal | Awaited | undefined {
    const { clientHooks } = this.connection.services
    if (this.asked === undefined) {
      if (clientHooks.connecting === null) return undefined
      const asked: AskedPlugins = this.asked = { waits: false, hasResult: false, refusal: undefined }
      asked.cancel = clientHooks.connecting(this.subject, (refusal, tenant) => {
        asked.refusal = refusal
        asked.tenant = tenant
        asked.hasResult = true
        if (asked.waits) this.connection.wake()
      })
    }
    this.asked.waits = !this.asked.hasResult
    return this.asked.waits ? { _tag: "Awaited", cancel: () => {} } : this.asked.refusal
  }

  /** Takes the result of the `TenantGate`. */
  identify(identity: Identity | MqttRefusal): MqttRefusal | undefined {
    if ("reasonCode" in identity) return identity
    this.userName = identity.userName
    this.tenant = identity.tenant
    this.tenantSource = identity.tenantSource
    return undefined
  }

  takePluginsTenant(): MqttRefusal | undefined {
    const { tenantGate } = this.connection.services.authentication
    const named = this.asked?.tenant
    if (tenantGate === undefined || (named === undefined && !tenantGate.isInUse)) return undefined
    return this.identify(tenantGate.afterPlugins(this.subject, named))
  }

  /** A key, a user or an authenticator may have gone while the client waited for a plugin or for keys. */
  recheck(): MqttRefusal | undefined {
    const { allowed, asked, enhanced } = this
    // SCRAM is not an authenticator of the chain.
    if (allowed === undefined || enhanced instanceof EnhancedAuth) return undefined
    const hasWaited = asked !== undefined || (this.chain !== undefined && allowed.signer !== undefined)
    return hasWaited ? this.refusalOfNow(allowed) : undefined
  }

  /** The client has responded in an exchange of AUTH packets. Throws ProtocolError. */
  onAuth(packet: Auth): void {
    if (this.enhanced instanceof EnhancedAuth) this.result = this.enhanced.onAuth(packet)
  }

  /** An authenticator or a plugin has not responded yet. */
  get isAwaited(): boolean {
    if (this.asked !== undefined) return this.asked.waits && !this.asked.hasResult
    return this.awaited !== undefined && this.result === undefined
  }

  /** An authenticator or a plugin has responded, and the checks have not continued yet. */
  get hasResult(): boolean {
    if (this.asked !== undefined) return this.asked.waits && this.asked.hasResult
    return this.awaited !== undefined && this.result !== undefined
  }

  /** The client id that the client or its certificate gives. "": the broker has made one. */
  get claimedId(): string {
    return this.connect.clientId === "" ? "" : this.names.clientId
  }

  /** See `EventInfo.login`. A device may get a new token for each attempt, and nobody guesses tokens. */
  get login(): string {
    const { credentials } = this
    const isToken = (credentials.password?.length ?? 0) > longestGuess
    return credentialsKey({ ...credentials, assigned: true, password: isToken ? undefined : credentials.password })
  }

  /** The connection is over. */
  cancel(): void {
    this.awaited?.cancel()
    this.asked?.cancel?.()
    this.awaited = undefined
  }

  /** The client as the access rules see it. */
  get subject(): Subject {
    const { allowed, clientId, connect, connection: { services, socket }, listener, userName } = this
    const source = socket.peerCertificate &&
      services.authentication.tenantGate?.sourceOf(allowed?.by, socket.peerCertificate)
    const subject = {
      clientId,
      userName,
      address: socket.remoteAddress,
      listener: listener.name,
      certificateName: socket.peerCertificate?.commonName,
      superuser: allowed?.superuser === true,
      isBridge: connect.bridge,
      rules: allowed?.rules,
      by: allowed?.by,
      ...allowed?.login && { login: allowed.login },
      ...socket.peerCertificate && { certificateId: socket.peerCertificate.id },
      ...source !== undefined && { source },
      ...this.tenant && { tenant: this.tenant, tenantSource: this.tenantSource }
    }
    if (allowed?.claims !== undefined) return withToken(subject, allowed)
    return this.isNameCertified && subject.by === "anonymous" ? { ...subject, owner: `user ${userName}` } : subject
  }

  private ask(): AuthStep {
    const { connect, connection: { services }, credentials } = this
    this.names = credentials
    if (this.connection.socket.isOwner === true) return ownerLogin
    const chain = chainFor(services.authentication, this.listener.name)
    const isToken = credentials.isToken === true
    if (isToken && chain.verifiesTokens) this.enhanced = new TokenRenewal(this.connection, credentials)
    else if (connect.authenticationMethod !== undefined) {
      const enhanced = this.enhanced = new EnhancedAuth(connect.authenticationMethod, services, {
        connect,
        credentials
      })
      return enhanced.begin()
    }
    const result = chain.ask(credentials, (verdict) => {
      this.result = isToken ? requireToken(verdict) : verdict
      this.connection.wake()
    })
    if (result._tag !== "Awaited") return isToken ? requireToken(result) : result
    this.chain = chain
    this.awaited = result
    return result
  }

  private get credentials(): Credentials {
    const { clientId, connect, connection: { socket }, isNameCertified, listener } = this
    const certificate = socket.peerCertificate
    const isToken = connect.authenticationMethod === tokenMethod
    return {
      clientId,
      assigned: connect.clientId === "",
      userName: connect.username,
      isNameCertified,
      password: isToken ? connect.authenticationData : connect.password,
      isToken,
      address: socket.remoteAddress,
      listener: listener.name,
      certificateName: certificate?.commonName,
      certificateSubject: certificate?.distinguishedName,
      certificateThumbprint: certificate?.thumbprint,
      protocolVersion: connect.protocolVersion
    }
  }

  /** A reload may have replaced the chain while it was responding. Then the new chain has to agree. */
  private asOfNow(result: Verdict | EnhancedStep): Verdict | EnhancedStep {
    const chain = chainFor(this.connection.services.authentication, this.listener.name)
    if (result._tag !== "Allow" || this.chain === undefined || chain === this.chain) return result
    return this.refusalOfNow(result) ?? result
  }

  private refusalOfNow(result: Allowed): Extract<Verdict, { readonly _tag: "Deny" }> | undefined {
    const { connection: { services, socket }, credentials, listener } = this
    const { by, signer, superuser } = result
    const clientId = result.clientId ?? credentials.clientId
    const checked = checkedUserName(credentials, result)
    const userName = checked && isStoredLogin(by) && result.tenant ? qualifiedUserName(result.tenant, checked) : checked
    const alternativeName = socket.peerCertificate?.alternativeName
    const who = { ...credentials, alternativeName, clientId, userName, signer, superuser }
    if (chainFor(services.authentication, listener.name).stillAllows(by, who)) return undefined
    return { _tag: "Deny", reasonCode: ReasonCode.NotAuthorized, reason: `${by} does not allow it any more`, by: "" }
  }
}
