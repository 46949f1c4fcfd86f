// The documented limits of the cloud services to which bridges connect. The broker refuses settings that can never work
// with a service. The connection of a bridge respects all other limits. Plain data without I/O.
// If a remote MQTT 5 broker names a lower limit in CONNACK, the bridge follows that one.
import type { Message } from "../../../mqtt/Message.ts"
import type { QoS } from "../../../mqtt/Packet.ts"
import { levelsOf } from "../../../mqtt/Topic.ts"

/** Services whose limits the broker knows. "" = any other broker. */
export const presetNames = ["", "aws", "azure-iot-hub", "event-grid", "hivemq-cloud"] as const
export type BridgePreset = (typeof presetNames)[number]

/** `Infinity` = no known limit. */
const noLimits = {
  /** The name for messages. "" = any broker. */
  service: "",
  /** False = the service only speaks MQTT 3.1.1. */
  speaksMqtt5: true,
  /** True = it accepts no connection without TLS. */
  needsTls: false,
  /**
   * The ALPN protocols that MQTT without WebSocket needs on port 443: with a client certificate, and without one.
   * "" = none.
   */
  alpnOfPort443: { withCertificate: "", withoutCertificate: "" },
  maximumQoS: 2 as QoS,
  maxPayloadBytes: Infinity,
  maxRetainedPayloadBytes: Infinity,
  maxPacketBytes: Infinity,
  /** The limit for each of Response Topic, Correlation Data and Content Type, and the one for all User Properties. */
  maxPropertyBytes: Infinity,
  maxUserPropertyBytes: Infinity,
  maxTopicBytes: 65_535,
  maxTopicLevels: Infinity,
  /** A topic prefix whose levels do not count towards the limit of levels. */
  uncountedLevels: undefined as RegExp | undefined,
  maxClientIdBytes: 65_535,
  /** Topic filters in one SUBSCRIBE, and all those of a connection. */
  maxFiltersPerSubscribe: Infinity,
  maxFilters: Infinity,
  /** QoS 1 and 2 messages that the service has not acknowledged yet. */
  maxUnacknowledged: 65_535,
  /** PUBLISH packets a second on one connection. */
  maxPublishRate: Infinity,
  /** Bytes of these packets a second. */
  maxByteRate: Infinity,
  maxKeepAliveSeconds: 65_535,
  /** Connections that one bridge can have at the same time. */
  maxConnections: Infinity,
  /** False = the bridge has to send its messages without RETAIN. */
  retainAvailable: true,
  /** False = it closes the connection if PUBACK has an error. */
  takesRefusals: true,
  /**
   * True if the bridge should try the bridge bit with MQTT 3.1.1. The remote broker then does not send the bridge its
   * own messages.
   */
  knowsBridgeBit: true
}

export type RemoteLimits = Readonly<typeof noLimits>

const limits: { readonly [Remote in BridgePreset]: RemoteLimits } = {
  "": noLimits,
  // https://docs.aws.amazon.com/general/latest/gr/iot-core.html#message-broker-limits
  // https://docs.aws.amazon.com/iot/latest/developerguide/protocols.html (ports and ALPN)
  "aws": {
    ...noLimits,
    service: "AWS IoT Core",
    needsTls: true,
    alpnOfPort443: { withCertificate: "x-amzn-mqtt-ca", withoutCertificate: "mqtt" },
    maximumQoS: 1,
    maxPayloadBytes: 128 * 1024,
    maxTopicBytes: 256,
    maxTopicLevels: 8,
    uncountedLevels: /^\$aws\/rules\/[^/]+\//i,
    maxClientIdBytes: 128,
    maxFiltersPerSubscribe: 8,
    maxFilters: 50,
    maxUnacknowledged: 100,
    maxPublishRate: 100,
    maxByteRate: 512 * 1024,
    maxKeepAliveSeconds: 1200,
    knowsBridgeBit: false
  },
  // https://learn.microsoft.com/azure/iot/iot-mqtt-connect-to-iot-hub
  // https://learn.microsoft.com/azure/iot-hub/iot-hub-devguide-quotas-throttling
  // The message rates of IoT Hub apply to the whole hub and depend on its plan.
  "azure-iot-hub": {
    ...noLimits,
    service: "Azure IoT Hub",
    speaksMqtt5: false,
    needsTls: true,
    maximumQoS: 1,
    maxPayloadBytes: 256 * 1024,
    maxClientIdBytes: 128,
    maxFilters: 5,
    maxKeepAliveSeconds: 1177,
    maxConnections: 1,
    retainAvailable: false,
    knowsBridgeBit: false
  },
  // https://learn.microsoft.com/azure/event-grid/mqtt-support
  // https://learn.microsoft.com/azure/event-grid/quotas-limits
  // https://learn.microsoft.com/azure/event-grid/mqtt-retain
  "event-grid": {
    ...noLimits,
    service: "Azure Event Grid",
    needsTls: true,
    maximumQoS: 1,
    maxPayloadBytes: 512 * 1024,
    maxRetainedPayloadBytes: 64 * 1024,
    maxPacketBytes: 512 * 1024,
    maxPropertyBytes: 256,
    maxUserPropertyBytes: 32 * 1024,
    maxTopicBytes: 256,
    maxTopicLevels: 15,
    maxClientIdBytes: 128,
    maxFiltersPerSubscribe: 10,
    maxFilters: 50,
    maxUnacknowledged: 1000,
    maxPublishRate: 1000,
    maxByteRate: 1_000_000,
    maxKeepAliveSeconds: 1160,
    takesRefusals: false,
    knowsBridgeBit: false
  },
  // https://docs.hivemq.com/hivemq-cloud/ and https://community.hivemq.com/t/frequently-asked-questions-hivemq-cloud/514
  // It supports all of MQTT. The packet size depends on the plan, and CONNACK names it.
  "hivemq-cloud": { ...noLimits, service: "HiveMQ Cloud", needsTls: true, knowsBridgeBit: false }
}

export const remoteLimits = (preset: BridgePreset): RemoteLimits => limits[preset]

/** Returns why the remote broker will never accept this topic or filter, such as "more than 8 levels". */
export const topicError = (
  { maxTopicBytes, maxTopicLevels, uncountedLevels }: RemoteLimits,
  topic: string
): string | undefined => {
  if (topic.length * 3 > maxTopicBytes && Buffer.byteLength(topic) > maxTopicBytes) {
    return `longer than ${maxTopicBytes} bytes`
  }
  if (maxTopicLevels === Infinity || levelsOf(topic) <= maxTopicLevels) return undefined
  const counted = uncountedLevels === undefined ? topic : topic.replace(uncountedLevels, "")
  return levelsOf(counted) <= maxTopicLevels ? undefined : `more than ${maxTopicLevels} levels`
}

/** Returns what is too large for the remote broker, such as "its payload has 9 bytes, and AWS IoT Core takes 8". */
export const sizeError = (
  limits: RemoteLimits,
  message: Message,
  hasProperties: boolean,
  sendsRetain: boolean
): string | undefined => {
  const { maxPayloadBytes, maxPropertyBytes, maxRetainedPayloadBytes, maxUserPropertyBytes } = limits
  const { payloadLength } = message
  if (payloadLength > maxPayloadBytes) return above("payload", payloadLength, maxPayloadBytes, limits)
  if (payloadLength > maxRetainedPayloadBytes && sendsRetain && message.retain) {
    return above("retained payload", payloadLength, maxRetainedPayloadBytes, limits)
  }
  const properties = hasProperties && maxPropertyBytes !== Infinity ? message.properties : null
  if (properties === null) return undefined
  const { contentType = "", correlationData = "", responseTopic = "", userProperties = [] } = properties
  return above("Response Topic", Buffer.byteLength(responseTopic), maxPropertyBytes, limits) ??
    above("Correlation Data", Buffer.byteLength(correlationData), maxPropertyBytes, limits) ??
    above("Content Type", Buffer.byteLength(contentType), maxPropertyBytes, limits) ??
    above("list of User Properties", Buffer.byteLength(userProperties.flat().join("")), maxUserPropertyBytes, limits)
}

const above = (part: string, bytes: number, most: number, { service }: RemoteLimits): string | undefined =>
  bytes > most ? `its ${part} has ${bytes} bytes, and ${service} takes ${most}` : undefined
