// The deadline of one HTTP request of ctl, by the steady clock `now`. It moves while the transfer makes progress.
import { deadlineAfter, millisAtMinimumRate } from "../../base/std/progress.ts"

export class Deadline {
  private readonly silenceMillis: number
  private readonly now: () => number
  private at: number

  constructor(silenceMillis: number, now: () => number) {
    this.now = now
    this.silenceMillis = silenceMillis
    this.at = this.now() + silenceMillis
  }

  get leftMillis(): number {
    return this.at - this.now()
  }

  /** The progress of an upload cannot be watched, so it gets its time at the minimum rate. */
  sends(bytes: number): void {
    this.at += millisAtMinimumRate(bytes)
  }

  /** Returns the same response. Its body moves the deadline as it is read. */
  watch(response: Response): Response {
    if (response.body === null) return response
    const counting = new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, stream) => {
        this.at = deadlineAfter(chunk.length, this.at, this.now(), this.silenceMillis)
        stream.enqueue(chunk)
      }
    })
    const { headers, status } = response
    return new Response(status === 204 || status === 304 ? null : response.body.pipeThrough(counting), {
      headers,
      status
    })
  }
}
