// Recognizes a client that acknowledges in batches, such as a collector after its flush. Such a client leaves its full
// window alone for a while, and then acknowledges all of it at once. A device that reads slowly acknowledges one
// message after the other. Pure. Exchanges.ts has one for each connection whose automatic window has been full.

/** A client that acknowledges sooner than this is hardly limited by its window. In ms. */
const pauseMillis = 100
/** The acknowledgements of a batch arrive within this time, in ms. */
const batchMillis = 150

export class AckBatches {
  private finished: number
  private wasFull = true
  /** When the window became full, or the last exchange finished. */
  private quietSince: number
  /** When the first acknowledgement after a pause came, and how many exchanges had finished before it. */
  private batchAt = -Infinity
  private finishedBefore = 0

  /** The window has just become full. `finished` counts the finished exchanges of the session. */
  constructor(finished: number, now: number) {
    this.finished = finished
    this.quietSince = now
  }

  /** Call this after each turn of the session. Returns the size of the batch that is arriving, or 0. */
  observe(finished: number, isFull: boolean, now: number): number {
    const hasProgress = finished !== this.finished
    if (hasProgress && this.wasFull && now - this.quietSince >= pauseMillis) {
      this.batchAt = now
      this.finishedBefore = this.finished
    }
    if (hasProgress || !this.wasFull) this.quietSince = now
    this.finished = finished
    this.wasFull = isFull
    return now - this.batchAt <= batchMillis ? finished - this.finishedBefore : 0
  }

  /** Further acknowledgements count only after another pause. */
  endBatch(): void {
    this.batchAt = -Infinity
  }
}
