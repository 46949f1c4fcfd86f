// The lines of one live trace until its reader takes them. Plain state.
// Invariant: there are never more than `capacity` lines. Further lines are counted, and the reader is told.
import type { Fields } from "./describePacket.ts"

export interface TraceLine {
  /** The time of the system clock, in ms. */
  readonly at: number
  /** "trace" is about the trace itself: it begins or ends, or lines are missing. */
  readonly kind: "received" | "sent" | "event" | "trace"
  /** The type of the packet, such as PUBLISH, or the short name of the event. */
  readonly name: string
  /** Empty while the client id is not known. */
  readonly client_id: string
  /** The name of the client's tenant, if it has one. */
  readonly tenant?: string
  readonly peer: string
  /** The fields of a packet, or the sentence about an event. */
  readonly text: string
  /** The text of the built-in access rule that has decided an event. */
  readonly by_text?: string | undefined
  readonly fields: Fields
}

const capacity = 1_000

export class TraceQueue {
  private lines: Array<TraceLine> = []
  private missing = 0

  /** True if the next line would be lost, so the caller need not make it. This getter counts that line as lost. */
  get refuses(): boolean {
    if (this.lines.length < capacity) return false
    this.missing++
    return true
  }

  push(line: TraceLine): void {
    this.lines.push(line)
  }

  /** Returns the waiting lines, and a last line with the number of lost lines, if any. */
  take(now: number): ReadonlyArray<TraceLine> {
    const { lines, missing } = this
    this.lines = []
    this.missing = 0
    if (missing === 0) return lines
    return [...lines, aboutTrace(now, "lines_missing", `${missing} lines are missing here: there were too many`)]
  }
}

export const aboutTrace = (at: number, name: string, text: string): TraceLine => ({
  at,
  kind: "trace",
  name,
  client_id: "",
  peer: "",
  text,
  fields: {}
})
