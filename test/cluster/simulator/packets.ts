// The few MQTT 5 packets that simulated clients send. All are shorter than 16 KiB.
const text = (value: string) => `\0${String.fromCharCode(value.length)}${value}`
const uint16 = (value: number) => String.fromCharCode(value >> 8, value & 0xff)
const lengthOf = ({ length }: string) => length < 128 ? [length] : [128 | length % 128, length >> 7]
const packet = (first: number, body: string) =>
  Buffer.from(String.fromCharCode(first, ...lengthOf(body)) + body, "latin1")

export interface ConnectTerms {
  readonly cleanStart: boolean
  readonly isDurable: boolean
  /** The Session Expiry Interval of a durable session, if it is less than an hour. */
  readonly expirySeconds?: number
  /** The topic of a retained will "offline" with QoS 1. */
  readonly willTopic?: string
  readonly receiveMaximum?: number
}

export const connect = (
  clientId: string,
  keepAliveSeconds: number,
  { cleanStart, expirySeconds = 3_600, isDurable, receiveMaximum = 65_535, willTopic }: ConnectTerms
) => {
  const flags = String.fromCharCode((cleanStart ? 2 : 0) | (willTopic === undefined ? 0 : 0x2c))
  const properties = `\x08\x21${uint16(receiveMaximum)}\x11\0\0${uint16(isDurable ? expirySeconds : 0)}`
  const will = willTopic === undefined ? "" : `\0${text(willTopic)}${text("offline")}`
  return packet(0x10, `${text("MQTT")}\x05${flags}${uint16(keepAliveSeconds)}${properties}${text(clientId)}${will}`)
}

export const publish = ({ identifier, payload, properties, qos, retain, topic }, isDuplicate: boolean) =>
  packet(
    0x30 | (isDuplicate ? 8 : 0) | qos << 1 | (retain ? 1 : 0),
    `${text(topic)}${uint16(identifier)}${String.fromCharCode(properties.length)}${properties}${payload}`
  )

export const userProperty = (name: string, value: string) => `\x26${text(name)}${text(value)}`
export const correlationData = (data: string) => `\x09${text(data)}`
export const expiryInterval = (seconds: number) => `\x02\0\0${uint16(seconds)}`

export const subscribe = (topicFilter: string) => packet(0x82, `\xff\xff\0${text(topicFilter)}\x02`)
export const puback = (identifier: number) => packet(0x40, uint16(identifier))
export const pubrec = (identifier: number) => packet(0x50, uint16(identifier))
export const pubrel = (identifier: number) => packet(0x62, uint16(identifier))
export const pubcomp = (identifier: number) => packet(0x70, uint16(identifier))
export const pingreq = packet(0xc0, "")
export const disconnect = packet(0xe0, "")
