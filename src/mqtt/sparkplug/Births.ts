// Remembers the last birth of each node and device of Sparkplug B. A birth is read only when somebody needs its names.
// Invariant: the estimated memory stays within the limit. The births that were not used for the longest time go first.
import { MetricNames, noNames } from "./MetricNames.ts"
import { ProtobufFault } from "./readProtobuf.ts"

export interface Birth {
  /** The time that `remember` has got. */
  readonly at: number
  readonly names: MetricNames
}

export interface BirthsOptions {
  readonly maxBytes: () => number
  /** The limit has removed this birth. */
  readonly onForgotten: (birthTopic: string) => void
  /** This birth gives no names. */
  readonly onUnreadable: (birthTopic: string, fault: ProtobufFault) => void
}

interface Kept {
  readonly at: number
  readonly content: Uint8Array | MetricNames
  readonly bytes: number
}

const bytesOfEntry = 400

export class Births {
  bytes = 0
  private readonly kept = new Map<string, Kept>()
  private readonly options: BirthsOptions

  constructor(options: BirthsOptions) {
    this.options = options
  }

  /** Copies the payload. It replaces the former birth, because the aliases of that one are no longer valid. */
  remember(birthTopic: string, payload: Uint8Array, at: number): void {
    this.keep(birthTopic, at, new Uint8Array(payload))
  }

  of(birthTopic: string): Birth | undefined {
    const kept = this.kept.get(birthTopic)
    if (kept === undefined) return undefined
    const { at, content } = kept
    if (content instanceof MetricNames) {
      this.kept.delete(birthTopic)
      this.kept.set(birthTopic, kept)
      return { at, names: content }
    }
    const read = MetricNames.ofBirth(content)
    if (read instanceof ProtobufFault) this.options.onUnreadable(birthTopic, read)
    const names = read instanceof ProtobufFault ? noNames : read
    this.keep(birthTopic, at, names)
    return { at, names }
  }

  private keep(birthTopic: string, at: number, content: Kept["content"]): void {
    const { maxBytes, onForgotten } = this.options
    const bytes = bytesOfEntry + 2 * birthTopic.length +
      (content instanceof MetricNames ? content.bytes : content.length)
    this.remove(birthTopic)
    if (bytes > maxBytes()) return onForgotten(birthTopic)
    this.kept.set(birthTopic, { at, content, bytes })
    this.bytes += bytes
    for (const oldest of this.kept.keys()) {
      if (this.bytes <= maxBytes()) return
      this.remove(oldest)
      onForgotten(oldest)
    }
  }

  private remove(birthTopic: string): void {
    this.bytes -= this.kept.get(birthTopic)?.bytes ?? 0
    this.kept.delete(birthTopic)
  }
}
