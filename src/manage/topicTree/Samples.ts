// The last messages of a topic that somebody has opened.
// It copies at most ten payloads a second, and the latest message is always among the samples.
import type { Message } from "../../mqtt/Message.ts"

export interface Sample {
  /** The number of the message in its topic; 0 for a retained message that was not counted. */
  readonly number: number
  readonly at: number
  readonly publisher: string
  readonly qos: number
  readonly retain: boolean
  /** The start of the payload, a character for each byte. Short texts need less memory than buffers. */
  readonly start: string
  readonly bytes: number
}

export const sampleBytes = 4_096
/** Nine samples a second and the latest message make ten copies. */
const perSecond = 9
const kept = 19
const longestPublisher = 256

export const sampleOf = (message: Message, number: number, mostBytes = sampleBytes): Sample => {
  const { buffer, end, payloadLength: bytes, publisher, qos, receivedAt: at, retain } = message
  const start = buffer.toString("latin1", end - bytes, end - bytes + Math.min(bytes, mostBytes))
  return { number, at, publisher: publisher.length > longestPublisher ? "" : publisher, qos, retain, start, bytes }
}

export class Samples {
  /** The samples are removed at this time, unless somebody asks for them again. */
  wantedUntil = 0
  latest: Message | undefined
  private number = 0
  private readonly samples: Array<Sample>
  private secondEnd = 0
  private left = 0

  constructor(first: Sample | undefined) {
    this.samples = first === undefined ? [] : [first]
  }

  add(message: Message, number: number, now: number): void {
    this.latest = message
    this.number = number
    if (now >= this.secondEnd) {
      this.secondEnd = now + 1_000
      this.left = perSecond
    }
    if (this.left === 0) return
    this.left--
    if (this.samples.push(sampleOf(message, number)) > kept) this.samples.shift()
  }

  get all(): ReadonlyArray<Sample> {
    const { latest, number, samples } = this
    return latest === undefined || samples.at(-1)?.number === number ? samples : [...samples, sampleOf(latest, number)]
  }
}
