/**
 * The packets that a broker receives, as plain data with the names of the specification. PUBLISH is a `Message`;
 * PUBACK, PUBREC, PUBREL and PUBCOMP are numbers, see acknowledgement.ts.
 * These objects are only made from packets that passed every check of decodeControl.ts.
 */

/** The protocol level of CONNECT: 3 is MQTT 3.1, 4 is MQTT 3.1.1, 5 is MQTT 5. */
export type ProtocolVersion = 3 | 4 | 5

export type QoS = 0 | 1 | 2

/** In the received order, duplicates included [MQTT-3.3.2-18]. */
export type UserProperties = ReadonlyArray<readonly [name: string, value: string]>

/** The properties that travel with an application message from its publisher to its subscribers. All are optional. */
export interface PublishProperties {
  readonly payloadFormatIndicator?: 0 | 1 | undefined
  /** In seconds, as received. */
  readonly messageExpiryInterval?: number | undefined
  readonly responseTopic?: string | undefined
  readonly correlationData?: Uint8Array | undefined
  readonly contentType?: string | undefined
  readonly userProperties?: UserProperties | undefined
}

export interface Will {
  readonly topic: string
  readonly payload: Uint8Array
  readonly qos: QoS
  readonly retain: boolean
  readonly delayIntervalSeconds: number
  readonly properties: PublishProperties | null
  /** Set by the connection if the will is rewritten or delayed: the topics that the access rules check in its place. */
  readonly aclTopics?: ReadonlyArray<string>
}

export interface Connect {
  readonly _tag: "Connect"
  readonly protocolVersion: ProtocolVersion
  /** "Clean Session" in MQTT 3.1 and 3.1.1. */
  readonly cleanStart: boolean
  readonly keepAliveSeconds: number
  /** May be empty. The connection decides whether it accepts that. */
  readonly clientId: string
  readonly username: string | undefined
  readonly password: Uint8Array | undefined
  readonly will: Will | undefined
  /** In seconds. Undefined if absent, which means 0 in MQTT 5. */
  readonly sessionExpiryInterval: number | undefined
  /** 65,535 when absent. */
  readonly receiveMaximum: number
  /** `noMaximumPacketSize` when absent. */
  readonly maximumPacketSize: number
  /** 0 when absent. */
  readonly topicAliasMaximum: number
  readonly requestResponseInformation: boolean
  readonly requestProblemInformation: boolean
  readonly userProperties: UserProperties
  readonly authenticationMethod: string | undefined
  readonly authenticationData: Uint8Array | undefined
  /** Mosquitto's bridges set bit 7 of the protocol level. `protocolVersion` does not include that bit. */
  readonly bridge: boolean
}

/** The largest packet that a fixed header can announce: 5 bytes of header and 268,435,455 bytes of body. */
export const noMaximumPacketSize = 268_435_460

export interface SubscriptionRequest {
  /** Not empty and valid UTF-8. The session responds with 0x8F for a filter that it does not accept. */
  readonly topicFilter: string
  readonly qos: QoS
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly retainHandling: 0 | 1 | 2
  /** Set by the connection if the access rules deny this subscription. The SUBACK says so. */
  readonly denied?: true
  /** Set by the connection if `[rewrite]` has changed the filter: the one that the client wrote, without prefixes. */
  readonly replaced?: string
  /** Set by the connection if the client reads a stream. `topicFilter` is then the inner filter. */
  readonly stream?: StreamRequest
  /** Set by the connection if the filter should read a stream and cannot. It says why. */
  readonly streamError?: string
}

export interface StreamRequest {
  readonly name: string
  /** The start, and perhaps the end, as the client wrote them. */
  readonly range: string
  /** The whole filter, with the mount point. UNSUBSCRIBE names it. */
  readonly topicFilter: string
}

export interface Subscribe {
  readonly _tag: "Subscribe"
  readonly packetIdentifier: number
  /** At least one. */
  readonly subscriptions: ReadonlyArray<SubscriptionRequest>
  /** 0 if there is none. */
  readonly subscriptionIdentifier: number
  readonly userProperties: UserProperties
  /** Set by the connection if the client may read only some of the messages that match. */
  readonly filtered?: true
  /** Set if `[auto_subscribe]` has made it. */
  readonly isAutomatic?: true
}

export interface Unsubscribe {
  readonly _tag: "Unsubscribe"
  readonly packetIdentifier: number
  /** At least one, with the same checks as `SubscriptionRequest.topicFilter`. */
  readonly topicFilters: ReadonlyArray<string>
  readonly userProperties: UserProperties
}

export interface Disconnect {
  readonly _tag: "Disconnect"
  /** 0x00 in MQTT 3.1 and 3.1.1. */
  readonly reasonCode: number
  /** In seconds. Undefined if absent: the value of CONNECT then stays in force. */
  readonly sessionExpiryInterval: number | undefined
  readonly reasonString: string | undefined
  readonly serverReference: string | undefined
  readonly userProperties: UserProperties
}

export interface Auth {
  readonly _tag: "Auth"
  readonly reasonCode: number
  readonly authenticationMethod: string | undefined
  readonly authenticationData: Uint8Array | undefined
  readonly reasonString: string | undefined
  readonly userProperties: UserProperties
}

export interface Pingreq {
  readonly _tag: "Pingreq"
}

export type ControlPacket = Connect | Subscribe | Unsubscribe | Disconnect | Auth | Pingreq

/** The types of control packets: the high four bits of a packet's first byte. */
export const PacketType = {
  Connect: 1,
  Connack: 2,
  Publish: 3,
  Puback: 4,
  Pubrec: 5,
  Pubrel: 6,
  Pubcomp: 7,
  Subscribe: 8,
  Suback: 9,
  Unsubscribe: 10,
  Unsuback: 11,
  Pingreq: 12,
  Pingresp: 13,
  Disconnect: 14,
  Auth: 15
} as const

/** The name of each packet type in lower case, in the order of the types. */
export const packetNames: ReadonlyMap<number, Lowercase<keyof typeof PacketType>> = new Map(
  Object.entries(PacketType).map(([name, type]) => [type, name.toLowerCase() as Lowercase<keyof typeof PacketType>])
)

/** The packets that acknowledge a PUBLISH, by type number. */
export type AcknowledgementType = 4 | 5 | 6 | 7
