// Describes why a connection to a broker failed: a line for the operator, and the reason as data for exit codes.
import type { OtherProtocol } from "../../base/platform/outbound/otherProtocol.ts"
import { ReasonCode, reasonName } from "../../mqtt/ReasonCode.ts"

export type Failure =
  /** There was no connection. `code` is the system or TLS error code, such as ECONNREFUSED. */
  | { readonly _tag: "Unreachable"; readonly code: string }
  /** The port has responded in another protocol. */
  | { readonly _tag: "WrongPort"; readonly expects: OtherProtocol }
  /** The reason code of CONNACK. A value below 128 is a return code of MQTT 3. */
  | { readonly _tag: "Refused"; readonly reasonCode: number }
  /** The broker has sent DISCONNECT with this reason code. */
  | { readonly _tag: "Ended"; readonly reasonCode: number }
  /** The connection ended without a reason, or the broker does not respond. `cause` is set for an invalid packet. */
  | { readonly _tag: "Lost"; readonly reason?: string; readonly cause?: unknown }

/** A failure with one line for the operator. */
export class BrokerFailed extends Error {
  readonly failure: Failure
  readonly address: string
  /** For a refusal: how else the client could log in. */
  readonly advice?: string | undefined

  constructor(message: string, failure: Failure = { _tag: "Lost" }, address = "") {
    super(message)
    this.failure = failure
    this.address = address
  }
}

const refusals: ReadonlyMap<number, string> = new Map([
  [1, "it does not support this version of MQTT"],
  [2, "it does not accept the client id"],
  [3, "the server is unavailable"],
  [4, "wrong user name or password"],
  [5, "not authorized"],
  // The only refusal of a subscription that MQTT 3.1.1 has.
  [ReasonCode.UnspecifiedError, "no reason given"],
  [ReasonCode.BadUserNameOrPassword, "wrong user name or password"],
  [ReasonCode.NotAuthorized, "not authorized"],
  [ReasonCode.ServerBusy, "the server is busy"],
  [ReasonCode.UnsupportedProtocolVersion, "it does not support this version of MQTT"]
])

export const reasonText = (code: number): string => refusals.get(code) ?? reasonName(code).toLowerCase()

/** The broker does not support the version of MQTT that the client speaks. */
export const isVersionRefused = (failure: Failure): boolean =>
  failure._tag === "Refused" &&
  (failure.reasonCode === 1 || failure.reasonCode === ReasonCode.UnsupportedProtocolVersion)
