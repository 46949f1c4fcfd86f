/**
 * A bounded queue with many senders and one reader, which takes all waiting messages at once. Two arrays alternate, so
 * a batch allocates nothing.
 * Invariant: at most `capacity` messages wait, and released messages can be garbage-collected.
 */

/** A longer array is discarded after use: one burst must not cost an idle connection memory for ever. */
const keptLength = 64

const none: ReadonlyArray<never> = []

export class Mailbox<M> {
  readonly capacity: number

  // Created with the first message: in a broker with many idle connections most mailboxes never get one.
  private waiting: Array<M> | undefined = undefined
  private spare: Array<M> | undefined = undefined

  constructor(capacity: number) {
    this.capacity = capacity
  }

  get size(): number {
    return this.waiting === undefined ? 0 : this.waiting.length
  }

  get isFull(): boolean {
    return this.waiting !== undefined && this.waiting.length >= this.capacity
  }

  /** Returns false if the mailbox is full. The message is then not stored. */
  offer(message: M): boolean {
    const waiting = this.waiting
    if (this.size >= this.capacity) return false
    if (waiting === undefined) this.waiting = [message]
    else waiting.push(message)
    return true
  }

  /**
   * Returns all waiting messages, oldest first. The array is valid until `release` or the next `takeAll`. New messages
   * go to another array.
   */
  takeAll(): ReadonlyArray<M> {
    const batch = this.waiting
    if (batch === undefined || batch.length === 0) return none
    this.release()
    this.waiting = this.spare
    this.spare = batch
    return batch
  }

  /**
   * Call this after each batch. Otherwise an idle mailbox keeps its last messages in memory, and also the received
   * chunks that they refer to.
   */
  release(): void {
    const spare = this.spare
    if (spare === undefined || spare.length === 0) return
    if (spare.length > keptLength) this.spare = undefined
    else spare.length = 0
  }

  /**
   * Puts the rest of a batch back, before newer messages. Ignores the capacity, because these messages were accepted
   * earlier.
   */
  putBack(batch: ReadonlyArray<M>, from: number): void {
    const rest = batch.slice(from)
    if (rest.length === 0) return
    this.waiting = this.waiting === undefined ? rest : rest.concat(this.waiting)
  }

  clear(): void {
    this.waiting = undefined
    this.spare = undefined
  }
}
