// `[connection]`: what a client may send, and what CONNACK announces.
import type { Fields } from "../table.ts"
import { choice, decimal, duration, integer, mqttText, size, truth } from "../settingCodecs.ts"

export interface ConnectionSettings {
  /** Time limit from accepting a socket to its complete CONNECT, 100 ms to 10 min. After it the socket is closed. */
  readonly connectTimeoutMillis: number
  /**
   * In bytes, 128 to 268,435,460. Announced to MQTT 5 clients. A larger packet gets DISCONNECT 0x95 Packet too large
   * before its body is stored. The default is smaller in a cluster, see `fitPacketSize`.
   */
  readonly maxPacketSize: number
  /**
   * Limit in bytes for a CONNECT and for the packets that follow before CONNACK. It bounds the memory that an unknown
   * client can use. 128 to 268,435,460, or `maxPacketSize` if that is smaller.
   */
  readonly maxConnectSize: number
  /** In bytes, 23 to 65535. A longer client id gets CONNACK 0x85 Client Identifier not valid (3.x: 2). */
  readonly maxClientIdLength: number
  /**
   * A client that is silent for this number of keep alives gets DISCONNECT 0x8D Keep Alive timeout. 1 to 10; the
   * specification has 1.5.
   */
  readonly keepAliveMultiplier: number
  /**
   * In seconds, 0 to 65535; 0 = any. This value replaces a longer or absent Keep Alive. MQTT 5 clients get it as Server
   * Keep Alive.
   */
  readonly maxKeepAliveSeconds: number
  /** 1 to 1024. Deeper topics get DISCONNECT 0x90 Topic Name invalid (PUBLISH) or SUBACK 0x8F Topic Filter invalid. */
  readonly maxTopicLevels: number
  /** In bytes, 1 to 65535. Longer topics get the same answers as with `maxTopicLevels`. */
  readonly maxTopicLength: number
  /**
   * Topic aliases that a client may set, 0 to 65535. Announced to MQTT 5 clients. A higher alias gets DISCONNECT 0x94
   * Topic Alias invalid.
   */
  readonly topicAliasMaximum: number
  /** Topic aliases that the broker sets, 0 to 65535, but never more than the client's Topic Alias Maximum. 0 = none. */
  readonly outgoingTopicAliasMaximum: number
  /**
   * Unfinished QoS 1 and 2 PUBLISH packets allowed for a client, 1 to 65535, at most session.maxAwaitingPubrel. Above
   * it: DISCONNECT 0x93.
   */
  readonly receiveMaximum: number
  /**
   * In bytes, 4 KiB to 1 GiB. If more waits in a socket, QoS 0 messages are dropped and counted, and QoS 1 and 2
   * messages wait in the queue.
   */
  readonly writeHighWatermarkBytes: number
  /**
   * Limit of received bytes that are not handled yet, 1 KiB to 16 MiB. When it is reached, the socket is not read until
   * all of them are handled. One read brings at most 512 KiB.
   */
  readonly mailboxBytes: number
  /**
   * The server to which MQTT 5 clients are redirected when the node shuts down or is overloaded (Server Reference); ""
   * = none.
   */
  readonly serverReference: string
  /** The answer to Request Response Information; "" = none. */
  readonly responseInformation: string
  /** If false, CONNACK says so, and a retained PUBLISH or Will gets 0x9A Retain not supported. */
  readonly retainAvailable: boolean
  /** If false, wildcard filters get SUBACK 0xA2 Wildcard Subscriptions not supported. */
  readonly wildcardAvailable: boolean
  /** If false, shared filters get SUBACK 0x9E Shared Subscriptions not supported. */
  readonly sharedAvailable: boolean
  /** A PUBLISH or Will with a higher QoS gets 0x9B QoS not supported. Subscriptions are granted at most this QoS. */
  readonly maximumQoS: 0 | 1 | 2
}

const SECOND = 1_000
const KIB = 1024
const MIB = 1024 * 1024

export const connectionDefaults: ConnectionSettings = {
  connectTimeoutMillis: 10 * SECOND,
  maxPacketSize: 16 * MIB,
  maxConnectSize: 128 * KIB,
  maxClientIdLength: 1024,
  keepAliveMultiplier: 1.5,
  maxKeepAliveSeconds: 0,
  maxTopicLevels: 128,
  maxTopicLength: 65_535,
  topicAliasMaximum: 64,
  outgoingTopicAliasMaximum: 64,
  receiveMaximum: 100,
  writeHighWatermarkBytes: MIB,
  mailboxBytes: 64 * 1024,
  serverReference: "",
  responseInformation: "",
  retainAvailable: true,
  wildcardAvailable: true,
  sharedAvailable: true,
  maximumQoS: 2
}

export const connection: Fields<ConnectionSettings> = {
  connectTimeoutMillis: ["connect_timeout", duration({ minimum: "100ms", maximum: "10m" })],
  maxPacketSize: ["max_packet_size", size(128, 268_435_460)],
  maxConnectSize: ["max_connect_size", size(128, 268_435_460)],
  maxClientIdLength: ["max_client_id_length", integer(23, 65_535)],
  keepAliveMultiplier: ["keep_alive_multiplier", decimal(1, 10)],
  maxKeepAliveSeconds: ["max_keep_alive", integer(0, 65_535)],
  maxTopicLevels: ["max_topic_levels", integer(1, 1024)],
  maxTopicLength: ["max_topic_length", integer(1, 65_535)],
  topicAliasMaximum: ["topic_alias_maximum", integer(0, 65_535)],
  outgoingTopicAliasMaximum: ["outgoing_topic_alias_maximum", integer(0, 65_535)],
  receiveMaximum: ["receive_maximum", integer(1, 65_535)],
  writeHighWatermarkBytes: ["write_high_watermark", size(4 * KIB, 1024 * MIB)],
  mailboxBytes: ["mailbox_size", size(KIB, 16 * MIB)],
  serverReference: ["server_reference", mqttText],
  responseInformation: ["response_information", mqttText],
  retainAvailable: ["retain_available", truth],
  wildcardAvailable: ["wildcard_available", truth],
  sharedAvailable: ["shared_available", truth],
  maximumQoS: ["maximum_qos", choice([0, 1, 2])]
}
