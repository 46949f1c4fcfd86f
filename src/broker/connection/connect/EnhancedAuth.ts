// Enhanced authentication of MQTT 5 (section 4.12) for one connection: the exchange of AUTH packets at CONNECT, and the
// re-authentication of a connected client. The connection sends the packets. Invariants: one exchange runs at a time,
// each with the method of CONNECT. A client is disconnected if it later proves a name that differs from its name at
// CONNECT. This file has the methods of SCRAM, and TokenRenewal.ts the one for tokens.
import { randomUUID } from "node:crypto"
import { strangersRefused } from "../../../access/alerts.ts"
import { type Authentication, chainFor, type Verdict } from "../../../access/authentication/Authentication.ts"
import type { Credentials } from "../../../access/authentication/Authenticator.ts"
import { offersScram } from "../../../access/scram/Scram.ts"
import type { ScramExchange } from "../../../access/scram/ScramExchange.ts"
import { encodeAuth } from "../../../mqtt/encodeControl.ts"
import type { Auth, Connect, ControlPacket } from "../../../mqtt/Packet.ts"
import { ProtocolError, protocolError } from "../../../mqtt/ProtocolError.ts"
import { type MqttRefusal, ReasonCode } from "../../../mqtt/ReasonCode.ts"
import type { ConnectionServices } from "../ConnectionServices.ts"

/** The client gets this AUTH packet, and has to respond to it unless the exchange is over. */
export interface AuthToSend {
  readonly _tag: "Send"
  readonly bytes: Uint8Array
}

/** A verdict ends the exchange at CONNECT. */
export type EnhancedStep = AuthToSend | Verdict | MqttRefusal & { readonly _tag: "Refused" }

type Needs = Pick<ConnectionServices, "authentication" | "counters" | "log" | "scheduler" | "scram" | "settings">

/** The data of the client from its CONNECT. */
interface Claims {
  readonly connect: Connect
  readonly credentials: Credentials
}

/** The client gets the same response for every error. The log has the reason. */
const failed = { _tag: "Refused", reasonCode: ReasonCode.NotAuthorized, reason: "not authenticated" } as const

export class EnhancedAuth {
  readonly method: string
  /** The server's last data of the exchange at CONNECT. CONNACK carries it [MQTT5-4.12.0-5]. */
  lastData: Uint8Array | undefined = undefined
  /** The deadline of a running re-authentication, in ms. */
  dueAt = Infinity
  private readonly services: Needs
  private claims: Claims
  private exchange: ScramExchange | undefined = undefined
  /** The name that the client has proved at CONNECT. Undefined: that exchange is not over. */
  private name: string | undefined = undefined

  constructor(method: string, services: Needs, claims: Claims) {
    this.method = method
    this.services = services
    this.claims = claims
  }

  private get chain(): Authentication {
    return chainFor(this.services.authentication, this.claims.credentials.listener)
  }

  /** Returns undefined if the listener does not offer the method. */
  private newExchange(): ScramExchange | undefined {
    const { scram, settings } = this.services
    return offersScram(settings, this.claims.credentials.listener) ? scram.begin(this.method) : undefined
  }

  /** Begins the exchange at CONNECT. */
  begin(): EnhancedStep {
    const paused = this.chain.pauseOf(this.claims.credentials)
    if (paused !== undefined) {
      return { _tag: "Refused", reasonCode: paused.reasonCode, reason: paused.reason, reasonForClient: "Server Busy" }
    }
    this.exchange = this.newExchange()
    if (this.exchange !== undefined) return this.take(this.claims.connect.authenticationData)
    const reason =
      `authentication method ${this.method} is not offered (auth_scram.mechanisms, authentication.links, listeners.*.authentication)`
    // [MQTT5-4.12.0-1]
    const reasonForClient = "Bad authentication method"
    return { _tag: "Refused", reasonCode: ReasonCode.BadAuthenticationMethod, reason, reasonForClient }
  }

  onAuth(packet: Auth): EnhancedStep {
    const { authenticationData } = packet
    validateAuth(packet, this.method, this.exchange === undefined ? "nobody" : "client")
    if (this.exchange !== undefined) return this.take(authenticationData)
    this.exchange = this.newExchange()
    this.dueAt = this.services.scheduler.now + this.services.settings.authentication.timeoutMillis
    return this.take(authenticationData)
  }

  /** The client has begun a re-authentication and has not finished it in time. */
  late(): EnhancedStep {
    return this.fail(this.name, "re-authentication not over within authentication.timeout")
  }

  private take(data: Uint8Array | undefined): EnhancedStep {
    const step = this.exchange?.take(data)
    if (step === undefined) return failed
    // [MQTT5-4.12.0-2] The broker sends AUTH 0x18 until the exchange is complete.
    if (step._tag === "Challenge") return this.send(ReasonCode.ContinueAuthentication, step.data)
    this.exchange = undefined
    this.dueAt = Infinity
    if (step._tag === "Failure") return this.fail(step.userName, step.reason, step.cause)
    const error = this.errorOf(step.userName)
    if (error !== undefined) return this.fail(step.userName, error)
    const { counters, scram, settings } = this.services
    counters.authentications_allowed_total++
    if (this.name !== undefined) return this.send(ReasonCode.Success, step.data)
    this.name = step.userName
    this.lastData = step.data
    this.claims = withoutContent(this.claims)
    const login = scram.loginOf(step.userName, settings.auth_users.key)
    if (login === undefined) return failed
    const superuser = scram.isSuperuser(step.userName)
    return { _tag: "Allow", superuser, ...login, by: this.method }
  }

  private get isByClientId(): boolean {
    return this.services.settings.auth_users.key === "client_id"
  }

  /** Called after a correct proof. Returns a reason for refusal if the proved name differs from the client's name. */
  private errorOf(name: string): string | undefined {
    const { connect: { username }, credentials: { clientId } } = this.claims
    // [MQTT5-4.12.1-2] A client keeps the name of its CONNECT.
    if (this.name !== undefined) return name === this.name ? undefined : "another name than at CONNECT"
    if (this.isByClientId) return name === clientId ? undefined : "another name than the client id"
    return username === undefined || name === username ? undefined : "another name than the user name of CONNECT"
  }

  /** [MQTT5-4.12.0-4] [MQTT5-4.12.1-2] */
  private fail(userName: string | undefined, reason: string, cause?: MqttRefusal["cause"]): EnhancedStep {
    const { counters, log } = this.services
    const { address, clientId } = this.claims.credentials
    counters.authentications_denied_total++
    // The random text makes each exchange count as another guess, because no two exchanges are the same.
    this.chain.countGuess(this.claims.credentials, randomUUID())
    log.warning("enhanced authentication failed", () => ({
      client_id: clientId,
      user_name: userName,
      address,
      method: this.method,
      reason
    }), strangersRefused)
    return { ...failed, cause }
  }

  private send(reasonCode: number, authenticationData: Uint8Array): EnhancedStep {
    // [MQTT5-4.12.0-5]
    const bytes = encodeAuth(reasonCode, { authenticationMethod: this.method, authenticationData })
    if (bytes.length <= this.claims.connect.maximumPacketSize) return { _tag: "Send", bytes }
    // [MQTT5-3.1.2-24]
    return { _tag: "Refused", reasonCode: ReasonCode.PacketTooLarge, reason: "AUTH is larger than the client takes" }
  }
}

/**
 * Later exchanges need the names only. The will and the password must not stay in memory for the life of the
 * connection.
 */
const withoutContent = ({ connect, credentials }: Claims): Claims => ({
  connect: { ...connect, will: undefined, password: undefined, authenticationData: undefined, userProperties: [] },
  credentials: { ...credentials, password: undefined }
})

/** `awaits` says whose turn it is in a running exchange. Throws ProtocolError. */
export const validateAuth = (
  { authenticationMethod, reasonCode }: Auth,
  method: string,
  awaits: "nobody" | "client" | "server"
): void => {
  // [MQTT5-4.12.0-5] [MQTT5-4.12.1-1] The method must always be the same as in CONNECT.
  if (authenticationMethod !== method) throw protocolError("MQTT5-4.12.0-5", "AUTH with another method than CONNECT's")
  // [MQTT5-4.12.0-3]
  if (awaits === "server" || (awaits === "client" && reasonCode !== ReasonCode.ContinueAuthentication)) {
    throw protocolError("MQTT5-4.12.0-3", "an AUTH that starts a new exchange before the current one has ended")
  }
  if (awaits === "nobody" && reasonCode !== ReasonCode.ReAuthenticate) {
    throw protocolError("MQTT5-4.12.1-1", "an AUTH that continues an exchange, but none has begun")
  }
}

/** [MQTT5-3.1.2-30] Before CONNACK the client may send AUTH and DISCONNECT only. Throws ProtocolError. */
export const onlyAuth = (packet: ControlPacket): ControlPacket => {
  if (packet._tag === "Auth" || packet._tag === "Disconnect") return packet
  throw protocolError("MQTT5-3.1.2-30", `${packet._tag} while it is authenticated`)
}

/** [MQTT5-4.12.0-7] */
export const withoutMethod = (): ProtocolError =>
  protocolError("MQTT5-4.12.0-7", "AUTH without an authentication method in CONNECT")
