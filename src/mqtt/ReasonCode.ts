/**
 * The reason codes of MQTT 5 with their names in the specification (section 2.4), and the return codes that MQTT 3.1
 * and 3.1.1 clients get instead. The CONNACK of those versions knows six return codes.
 */

export const ReasonCode = {
  Success: 0x00,
  NormalDisconnection: 0x00,
  GrantedQoS0: 0x00,
  GrantedQoS1: 0x01,
  GrantedQoS2: 0x02,
  DisconnectWithWillMessage: 0x04,
  NoMatchingSubscribers: 0x10,
  NoSubscriptionExisted: 0x11,
  ContinueAuthentication: 0x18,
  ReAuthenticate: 0x19,
  UnspecifiedError: 0x80,
  MalformedPacket: 0x81,
  ProtocolError: 0x82,
  ImplementationSpecificError: 0x83,
  UnsupportedProtocolVersion: 0x84,
  ClientIdentifierNotValid: 0x85,
  BadUserNameOrPassword: 0x86,
  NotAuthorized: 0x87,
  ServerUnavailable: 0x88,
  ServerBusy: 0x89,
  Banned: 0x8a,
  ServerShuttingDown: 0x8b,
  BadAuthenticationMethod: 0x8c,
  KeepAliveTimeout: 0x8d,
  SessionTakenOver: 0x8e,
  TopicFilterInvalid: 0x8f,
  TopicNameInvalid: 0x90,
  PacketIdentifierInUse: 0x91,
  PacketIdentifierNotFound: 0x92,
  ReceiveMaximumExceeded: 0x93,
  TopicAliasInvalid: 0x94,
  PacketTooLarge: 0x95,
  MessageRateTooHigh: 0x96,
  QuotaExceeded: 0x97,
  AdministrativeAction: 0x98,
  PayloadFormatInvalid: 0x99,
  RetainNotSupported: 0x9a,
  QoSNotSupported: 0x9b,
  UseAnotherServer: 0x9c,
  ServerMoved: 0x9d,
  SharedSubscriptionsNotSupported: 0x9e,
  ConnectionRateExceeded: 0x9f,
  MaximumConnectTime: 0xa0,
  SubscriptionIdentifiersNotSupported: 0xa1,
  WildcardSubscriptionsNotSupported: 0xa2
} as const

export type ReasonCode = (typeof ReasonCode)[keyof typeof ReasonCode]

const spaced = (name: string): string =>
  name.replace("QoS", "Qos").replace(/(?<=[a-z])(?=[A-Z0-9])/g, " ").replace("Qos", "QoS")

// The first name of a code counts, so 0x00 is "Success".
const names = new Map<number, string>()
for (const [name, code] of Object.entries(ReasonCode)) if (!names.has(code)) names.set(code, spaced(name))

/**
 * The name of a reason code as in the specification ("Malformed Packet"), for logs. An unknown code is shown as a
 * number.
 */
export const reasonName = (code: number): string => names.get(code) ?? `Reason 0x${code.toString(16).padStart(2, "0")}`

/**
 * Returns the closest CONNACK return code of MQTT 3.1 and 3.1.1 (3.1.1 table 3.1). Only success becomes 0. All reasons
 * that those versions do not have become 3, "Server unavailable".
 */
export const connackReturnCode = (reasonCode: number): 0 | 1 | 2 | 3 | 4 | 5 => {
  switch (reasonCode) {
    case ReasonCode.Success:
      return 0
    case ReasonCode.UnsupportedProtocolVersion:
      return 1
    case ReasonCode.ClientIdentifierNotValid:
      return 2
    case ReasonCode.BadUserNameOrPassword:
      return 4
    case ReasonCode.NotAuthorized:
    case ReasonCode.Banned:
    case ReasonCode.BadAuthenticationMethod:
      return 5
    default:
      return 3
  }
}

/** The reason why the broker refuses a client. */
/**
 * Whom a refusal is due to. "client": its login, or a limit that only it has reached. "nobody": the operator wants the
 * refusal, or the peer is no MQTT client.
 */
export type Blame = "broker" | "client" | "nobody"

export interface MqttRefusal {
  /** Set if the reason code does not show it. */
  readonly blame?: Blame | undefined
  readonly cause?: RefusalCause | undefined
  readonly reasonCode: number
  /** For the log. MQTT 5 clients get the same text, unless `reasonForClient` is set. */
  readonly reason: string
  readonly reasonForClient?: string
}

/** The cause of a refused login, if the reason does not say it. Only the operator may learn it, never the client. */
export type RefusalCause =
  | "unknown_user"
  | "unknown_client_id"
  | "no_user_name"
  | "no_password"
  | "wrong_password"
  | "no_scram_keys"
  | "authenticator_failed"
  | "paused"
