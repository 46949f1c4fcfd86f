import { ReasonCode, reasonName } from "./ReasonCode.ts"

/**
 * The only error that the codec throws: the received bytes break the protocol. `reasonCode` is the response for an MQTT
 * 5 client, in CONNACK or DISCONNECT. An MQTT 3 connection is just closed. `clause` is the broken statement, such
 * as "MQTT-3.3.1-4". It begins with "MQTT5-" where the two specifications use the same number for different statements.
 */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError"
  readonly reasonCode: number
  readonly clause: string

  constructor(reasonCode: number, clause: string, message: string) {
    super(`${message} (${reasonName(reasonCode)}, ${clause})`)
    this.reasonCode = reasonCode
    this.clause = clause
  }
}

export const malformed = (clause: string, message: string): ProtocolError =>
  new ProtocolError(ReasonCode.MalformedPacket, clause, message)

export const protocolError = (clause: string, message: string): ProtocolError =>
  new ProtocolError(ReasonCode.ProtocolError, clause, message)
