// Writes and reads the few packets of MQTT 5 that the test client needs. A library would be larger than the whole page.

type Bytes = ReadonlyArray<number>
type Pairs = ReadonlyArray<readonly [name: string, value: string]>

export const Type = {
  Connack: 2,
  Publish: 3,
  Puback: 4,
  Pubrec: 5,
  Pubrel: 6,
  Pubcomp: 7,
  Suback: 9,
  Unsuback: 11,
  Disconnect: 14
} as const

export interface Outgoing {
  readonly topic: string
  readonly payload: string
  readonly qos: number
  readonly retain: boolean
  readonly expirySeconds: number | undefined
  /** "" leaves these two out. */
  readonly responseTopic: string
  readonly correlationData: string
  readonly userProperties: Pairs
}

export interface Received {
  readonly type: number
  readonly identifier: number
  readonly reasonCode: number
  readonly properties: Pairs
  /** The remaining fields only mean something for PUBLISH. */
  readonly topic: string
  readonly qos: number
  readonly retain: boolean
  readonly payload: Uint8Array<ArrayBuffer>
}

const utf8 = (text: string): Bytes => [...new TextEncoder().encode(text)]
const short = (value: number): Bytes => [value >> 8 & 0xff, value & 0xff]
const string = (text: string): Bytes => [...short(utf8(text).length), ...utf8(text)]
const variable = (value: number): Bytes => value < 128 ? [value] : [value & 0x7f | 0x80, ...variable(value >> 7)]
const sized = (bytes: Bytes): Bytes => [...variable(bytes.length), ...bytes]
const packet = (header: number, ...parts: ReadonlyArray<Bytes>) => Uint8Array.from([header, ...sized(parts.flat())])

/** Browsers run the timers of a hidden tab only once a minute. */
const keepAliveSeconds = 120

export const connectPacket = (clientId: string, userName: string, password: string) => {
  const flags = 0x02 | (userName === "" ? 0 : 0x80) | (password === "" ? 0 : 0x40)
  const credentials = [userName, password].filter((one) => one !== "").flatMap(string)
  return packet(0x10, string("MQTT"), [5, flags], short(keepAliveSeconds), [0], string(clientId), credentials)
}

export const publishPacket = (
  identifier: number,
  { correlationData, expirySeconds, payload, qos, responseTopic, retain, topic, userProperties }: Outgoing
) => {
  const properties = [
    ...expirySeconds === undefined ? [] : [0x02, ...short(expirySeconds >>> 16), ...short(expirySeconds)],
    ...responseTopic === "" ? [] : [0x08, ...string(responseTopic)],
    ...correlationData === "" ? [] : [0x09, ...string(correlationData)],
    ...userProperties.flatMap(([name, value]) => [0x26, ...string(name), ...string(value)])
  ]
  return packet(
    0x30 | qos << 1 | Number(retain),
    string(topic),
    qos === 0 ? [] : short(identifier),
    sized(properties),
    utf8(payload)
  )
}

export const subscribePacket = (identifier: number, filter: string, qos: number) =>
  packet(0x82, short(identifier), [0], string(filter), [qos])
export const unsubscribePacket = (identifier: number, filter: string) =>
  packet(0xa2, short(identifier), [0], string(filter))
export const acknowledgement = (type: number, identifier: number) =>
  packet(type << 4 | (type === Type.Pubrel ? 2 : 0), short(identifier))
export const pingPacket = packet(0xc0)
export const disconnectPacket = packet(0xe0)

const decoder = new TextDecoder("utf-8", { ignoreBOM: true })

/**
 * The names of the properties that the page shows, and the sizes of numeric properties. All other properties begin with
 * their length.
 */
const propertyNames = new Map([[0x02, "message_expiry_interval"], [0x03, "content_type"], [0x08, "response_topic"], [
  0x09,
  "correlation_data"
], [0x1f, "reason_string"]])
const propertySizes = new Map([
  ...[0x01, 0x24, 0x25, 0x28, 0x29, 0x2a].map((id) => [id, 1] as const),
  ...[0x13, 0x21, 0x22, 0x23].map((id) => [id, 2] as const),
  ...[0x02, 0x11, 0x27].map((id) => [id, 4] as const)
])

/** Returns zeros past the end of the packet. In MQTT, a missing reason code and missing properties mean zero. */
class Reader {
  at = 0
  readonly bytes: Uint8Array<ArrayBuffer>

  constructor(bytes: Uint8Array<ArrayBuffer>) {
    this.bytes = bytes
  }

  take(count: number): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(this.at, this.at += count)
  }

  number(size: number): number {
    return this.take(size).reduce((value, byte) => value * 256 + byte, 0)
  }

  variable(): number {
    const byte = this.number(1)
    return byte < 128 ? byte : byte - 128 + 128 * this.variable()
  }

  string(): string {
    return decoder.decode(this.take(this.number(2)))
  }

  properties(): Pairs {
    const all = new Reader(this.take(this.variable()))
    const pairs: Array<Pairs[number]> = []
    while (all.at < all.bytes.length) {
      const id = all.number(1)
      const name = id === 0x26 ? all.string() : propertyNames.get(id)
      const size = propertySizes.get(id)
      const value = id === 0x0b ? all.variable() : size === undefined ? all.string() : all.number(size)
      if (name !== undefined) pairs.push([name, String(value)])
    }
    return pairs
  }
}

const decode = (header: number, body: Reader): Received => {
  const [type, qos] = [header >> 4, header >> 1 & 3]
  const topic = type === Type.Publish ? body.string() : ""
  if (type === Type.Connack) body.take(1)
  const hasIdentifier = type === Type.Publish ? qos > 0 : type !== Type.Connack && type !== Type.Disconnect
  const identifier = hasIdentifier ? body.number(2) : 0
  const endsWithCode = type === Type.Suback || type === Type.Unsuback
  const code = type === Type.Publish || endsWithCode ? 0 : body.number(1)
  const properties = body.properties()
  const reasonCode = endsWithCode ? body.number(1) : code
  return {
    type,
    identifier,
    reasonCode,
    properties,
    topic,
    qos,
    retain: (header & 1) === 1,
    payload: body.bytes.slice(body.at)
  }
}

/** Returns the complete packets, and the bytes after them. */
export const readPackets = (bytes: Uint8Array<ArrayBuffer>) => {
  const reader = new Reader(bytes)
  const packets: Array<Received> = []
  for (;;) {
    const start = reader.at
    const header = reader.number(1)
    const body = reader.take(reader.variable())
    if (reader.at > bytes.length) return { packets, rest: bytes.slice(start) }
    packets.push(decode(header, new Reader(body)))
  }
}
