// The reason codes between a bridge and its remote broker: what those of the remote broker mean for a message, and
// which ones the bridge may send. The bridge is a client, and MQTT 5 keeps some codes for servers. Pure.
import type { RemoteLimits } from "../config/remoteLimits.ts"
import { disconnectReasons } from "../mqtt/decodeControl.ts"
import { ReasonCode } from "../mqtt/ReasonCode.ts"

/** A DISCONNECT of the remote broker with one of these reasons may be about a message. */
export const blamingReasons: ReadonlySet<number> = new Set([
  ReasonCode.UnspecifiedError,
  ReasonCode.MalformedPacket,
  ReasonCode.ProtocolError,
  ReasonCode.ImplementationSpecificError,
  ReasonCode.NotAuthorized,
  ReasonCode.TopicNameInvalid,
  ReasonCode.PacketTooLarge,
  ReasonCode.PayloadFormatInvalid,
  ReasonCode.RetainNotSupported,
  ReasonCode.QoSNotSupported
])

/** These reasons of the remote broker are temporary, so the message is sent again on a later connection. */
export const passingReasons: ReadonlySet<number> = new Set([
  ReasonCode.QuotaExceeded,
  ReasonCode.ServerBusy,
  ReasonCode.ServerUnavailable,
  ReasonCode.MessageRateTooHigh
])

/** [MQTT5-3.14.2-1] Returns a reason that a client may give in DISCONNECT. */
export const disconnectReason = (reasonCode: number): number =>
  disconnectReasons.includes(reasonCode) ? reasonCode : ReasonCode.ImplementationSpecificError

/**
 * [MQTT5-3.4.2-1] [MQTT5-3.5.2-1] Returns the reason for PUBACK or PUBREC. Only a server may say that a message had no
 * subscribers.
 */
export const ackReason = (reasonCode: number, { takesRefusals }: RemoteLimits): number =>
  reasonCode < 0x80 || !takesRefusals ? ReasonCode.Success : reasonCode
