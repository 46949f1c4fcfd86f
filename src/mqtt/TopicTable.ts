import { Buffer } from "node:buffer"
import { hasControl } from "./controlCharacters.ts"
import { malformed, ProtocolError } from "./ProtocolError.ts"
import { ReasonCode } from "./ReasonCode.ts"
import { illFormed, sawNonAscii, sawNull, sawWildcard, scanUtf8 } from "./scanUtf8.ts"
import { isBirthTopic } from "./sparkplug/sparkplugTopic.ts"
import { isSystemTopic, levelsOf } from "./Topic.ts"

/**
 * Interns topic names for the packet path, in a direct-mapped cache. A known name is found by its bytes, without a new
 * string and without new checks. All connections of a broker share one table.
 * Invariant: every TopicName in it passed all checks of a topic name. A new name replaces the old one in its slot, so
 * two TopicNames with the same text can exist: compare `text`, not the objects.
 */
export class TopicTable {
  private readonly maximumBytes: number
  private readonly mask: number
  private readonly names: Array<TopicName>

  /** `slots` is rounded up to a power of two. A name longer than `maximumBytes` is not cached. */
  constructor(options: { readonly slots?: number; readonly maximumBytes?: number } = {}) {
    const slots = 2 ** Math.ceil(Math.log2(Math.max(2, options.slots ?? 65_536)))
    this.maximumBytes = options.maximumBytes ?? 256
    this.mask = slots - 1
    this.names = new Array<TopicName>(slots).fill(noName)
  }

  /**
   * The topic name in buffer[start..end). Throws ProtocolError: 0x81 for bad UTF-8 or U+0000, 0x90 for wildcards or no
   * bytes.
   */
  lookup(buffer: Buffer, start: number, end: number): TopicName {
    const length = end - start
    if (length > this.maximumBytes) return uncachedName(buffer, start, end)
    const slot = hashOf(buffer, start, end) & this.mask
    const name = this.names[slot] as TopicName
    return name.isAt(buffer, start, end) ? name : this.intern(buffer, start, end, slot)
  }

  /** The name in each slot, for the topic tree. An empty slot has the text "". */
  get cached(): ReadonlyArray<TopicName> {
    return this.names
  }

  /** For names that are text already: wills, $SYS, HTTP. Throws the same errors as `lookup`. */
  of(text: string): TopicName {
    if (!text.isWellFormed()) throw notUtf8()
    const bytes = Buffer.from(text, "utf8")
    if (bytes.length > 65_535) {
      throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-4.7.3-3", "a topic name of more than 65,535 bytes")
    }
    return this.lookup(bytes, 0, bytes.length)
  }

  private intern(buffer: Buffer, start: number, end: number, slot: number): TopicName {
    const name = uncachedName(buffer, start, end)
    const key = Buffer.allocUnsafeSlow(end - start)
    buffer.copy(key, 0, start, end)
    name.bytes = key
    this.names[slot] = name
    return name
  }
}

/** A topic name that passed all checks, and data that other parts cache with it. */
export class TopicName {
  readonly text: string
  /** Number of levels: "a/b" has two. */
  readonly levels: number
  /** True for "$SYS" and the topics below it. */
  readonly isSystem: boolean
  /** True for the topic of a birth of Sparkplug B. */
  readonly isBirth: boolean
  readonly hasControl: boolean
  /** The router caches its result here. Only the router sets this field. */
  route: unknown
  /** The cluster caches here which peers match. Only the cluster uses this field. */
  remote: { readonly table: object | undefined } | undefined
  /** The plugins cache here which of them want the topic. Only features/plugins/MessagePipeline.ts uses this field. */
  hooked: unknown
  /** `Hooks.sender` caches here whether the messages of the topic name their sender. Only that hook uses this field. */
  namesSender: symbol | undefined
  /** `Hooks.payloads` caches here the declaration of the topic. Only that hook uses this field. */
  declared: unknown
  /** The text in UTF-8, if the name has been in a TopicTable. Only that table sets this field. */
  bytes: Buffer = noBytes

  constructor(text: string, levels: number) {
    this.text = text
    this.levels = levels
    this.isSystem = isSystemTopic(text)
    this.isBirth = isBirthTopic(text)
    this.hasControl = hasControl(text)
    this.route = undefined
    this.remote = undefined
    this.hooked = undefined
    this.namesSender = undefined
  }

  /** True if buffer[start..end) has the `bytes` of this name. */
  isAt(buffer: Buffer, start: number, end: number): boolean {
    const length = end - start
    return this.bytes.length === length && length !== 0 && equal(buffer, start, this.bytes, length)
  }
}

const noBytes = Buffer.alloc(0)
const noName = new TopicName("", 0)

const notUtf8 = (): ProtocolError => malformed("MQTT-1.5.4-1", "a topic name that is not UTF-8")

/** Like `lookup`, without the table. So a long replay does not push the live topics out. */
export const uncachedName = (buffer: Buffer, start: number, end: number): TopicName => {
  // [MQTT-4.7.3-1]
  if (end === start) {
    throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-4.7.3-1", "an empty topic name")
  }
  const seen = scanUtf8(buffer, start, end)
  // [MQTT-3.3.2-1] [MQTT-1.5.3-1] [MQTT-1.5.4-1]
  if (seen === illFormed) throw notUtf8()
  // [MQTT-4.7.3-2] [MQTT-1.5.3-2] [MQTT-1.5.4-2]
  if ((seen & sawNull) !== 0) {
    throw malformed("MQTT-4.7.3-2", "a topic name with U+0000")
  }
  // [MQTT-3.3.2-2] [MQTT-4.7.1-1] [MQTT5-4.7.0-1]
  if ((seen & sawWildcard) !== 0) {
    throw new ProtocolError(ReasonCode.TopicNameInvalid, "MQTT-3.3.2-2", "a topic name with a wildcard")
  }
  const text = buffer.toString((seen & sawNonAscii) === 0 ? "latin1" : "utf8", start, end)
  return new TopicName(text, levelsOf(text))
}

// Reads four bytes at a time, because readInt32LE compiles to a plain load.
const hashOf = (buffer: Buffer, start: number, end: number): number => {
  let h = end - start
  let i = start
  for (const last = end - 4; i <= last; i += 4) {
    h = Math.imul(h ^ buffer.readInt32LE(i), 0x9e3779b1)
    h ^= h >>> 15
  }
  for (; i < end; i++) h = Math.imul(h ^ (buffer[i] as number), 0x01000193)
  return h ^ (h >>> 16)
}

const equal = (buffer: Buffer, start: number, key: Buffer, length: number): boolean => {
  let i = 0
  for (const last = length - 4; i <= last; i += 4) {
    if (buffer.readInt32LE(start + i) !== key.readInt32LE(i)) return false
  }
  for (; i < length; i++) if (buffer[start + i] !== key[i]) return false
  return true
}
