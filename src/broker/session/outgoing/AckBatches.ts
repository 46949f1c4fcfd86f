// Recognizes a client that acknowledges in batches, such as a collector after its flush, or any client on a link with a
// long round trip. Such a client leaves its full window alone for a while, and then acknowledges all of it at once. A
// device that reads slowly acknowledges one message after the other. Pure. Exchanges.ts has one for each connection
// whose automatic window has been full.

/** A client that acknowledges sooner than this is hardly limited by its window. In ms. */
const pauseMillis = 100
/** A slow link spreads a batch out. So it may take as long as the pause before it, within these bounds in ms. */
const batchMillis = { least: 150, most: 400 }

export class AckBatches {
  private finished: number
  private wasFull = true
  /** When the window became full, or the last exchange finished. */
  private quietSince: number
  /** When the present batch has to be complete, and how many exchanges had finished before it. */
  private endsAt = -Infinity
  private finishedBefore = 0

  /** The window has just become full. `finished` counts the finished exchanges of the session. */
  constructor(finished: number, now: number) {
    this.finished = finished
    this.quietSince = now
  }

  /** Call this after each turn of the session. Returns the size of the batch that is arriving, or 0. */
  observe(finished: number, isFull: boolean, now: number): number {
    const hasProgress = finished !== this.finished
    const pause = now - this.quietSince
    if (hasProgress && this.wasFull && pause >= pauseMillis && now > this.endsAt) {
      this.endsAt = now + Math.min(Math.max(pause, batchMillis.least), batchMillis.most)
      this.finishedBefore = this.finished
    }
    if (hasProgress || !this.wasFull) this.quietSince = now
    this.finished = finished
    this.wasFull = isFull
    return now <= this.endsAt ? finished - this.finishedBefore : 0
  }

  /** Further acknowledgements count only after another pause. */
  endBatch(): void {
    this.endsAt = -Infinity
  }
}
