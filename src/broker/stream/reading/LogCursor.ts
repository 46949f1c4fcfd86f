// Reads one log for a StreamCursor, a page at a time. At the end of the log it waits for the next matching message.
// `notePosition` notes the offset of the first message that the reader has not taken.
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { Items } from "../log/items.ts"
import type { LogRequestName, LogRequests, LossCause, LossReason, Responses, Subject } from "./LogSource.ts"
import type { Position } from "./Position.ts"
import type { HeldPage, Sources } from "./Sources.ts"
import { clockOfPage, type Clocks, type PageClock, StreamMessage } from "./StreamMessage.ts"

/** A reader at the end asks again after this time, so that its position passes the messages of other topics. */
const watchMillis = 30_000

export const offsetBytes = 8

/** The StreamCursor, as its logs see it. */
export interface LogReader {
  readonly owner: Owner
  readonly subject: Subject
  readonly until: number
  readonly position: Position
  readonly sources: Sources
  readonly clocks: Clocks
  /** Returns a greater number at each call. It shows whether a question was asked after a response had come. */
  tick(): number
  /** `done` is not called if the node is absent. The reader closes its logs then. Returns a function that cancels. */
  ask<Kind extends LogRequestName>(
    node: string,
    kind: Kind,
    question: LogRequests[Kind],
    done: (response: Responses[Kind]) => void
  ): () => void
  lost(node: string, reason: LossReason, cause: LossCause | undefined, isCleared?: boolean): void
}

export class LogCursor implements HeldPage {
  readonly node: string
  readonly log: string
  /** The tick at which the present page came. */
  cameAt = 0
  /** The tick of the last question that has reached the end of the log. 0: the log may have more. */
  endedAt = 0
  /** True if no further message will come. */
  isFinal = false
  private readonly reader: LogReader
  private page: Items | undefined = undefined
  private clock: PageClock = { toSteady: 0, correction: 0 }
  /** The position of the next message in the page. */
  private at = 0
  /** The time of the next message if its page was dropped. So the merge needs only the page that it takes from. */
  private droppedTime = Infinity
  /** The offset behind the page. */
  private next: number
  private cancelRead: (() => void) | undefined = undefined
  private cancelWatch: (() => void) | undefined = undefined

  constructor(reader: LogReader, node: string, log: string, from: number) {
    this.reader = reader
    this.node = node
    this.log = log
    this.next = from
  }

  get owner(): Owner {
    return this.reader.owner
  }

  get isEmpty(): boolean {
    return this.time === Infinity
  }

  /** The time of the next message. */
  get time(): number {
    return this.page === undefined ? this.droppedTime : this.page.time(this.at + offsetBytes) + this.clock.correction
  }

  /** If the page was dropped, this reads it again and returns undefined. */
  take(accepts?: (message: StreamMessage) => boolean): StreamMessage | undefined {
    const { page } = this
    if (page === undefined) return void this.read()
    const message = new StreamMessage(page, this.at + offsetBytes, this.clock)
    if (accepts?.(message) === false) return undefined
    this.at = page.end(this.at + offsetBytes)
    if (this.at === page.length) this.release()
    return message
  }

  read(): void {
    if (this.cancelRead !== undefined) return
    const { log, node, reader } = this
    const { sources, subject, until } = reader
    const askedAt = reader.tick()
    const question = { ...subject, log, from: this.next, since: reader.position.floor, until, bytes: sources.pageBytes }
    this.cancelRead = reader.ask(node, "read", question, (response) => {
      const { cause, isAtEnd, isFinal, items, loss, next, origin = node } = response
      this.clock = clockOfPage(response, reader.clocks)
      this.cancelRead = undefined
      this.droppedTime = Infinity
      this.cameAt = reader.tick()
      this.endedAt = isAtEnd ? askedAt : 0
      this.isFinal = isFinal
      this.next = Math.max(this.next, next)
      if (loss !== undefined) reader.lost(origin, loss, cause, response.isCleared)
      if (items.length > 0) {
        sources.hold(this, items.length)
        this.page = new Items(items)
        this.at = 0
      }
    })
  }

  /** Asks to be told of the next matching message. `millisLeft` is the time until the reader's range ends. */
  watch(millisLeft: number): void {
    if (this.cancelWatch !== undefined || this.isFinal) return
    const { log, node, reader } = this
    const question = {
      ...reader.subject,
      log,
      from: this.next,
      millis: Math.min(watchMillis, Math.max(100, millisLeft))
    }
    this.cancelWatch = reader.ask(node, "watch", question, ({ next }) => {
      this.cancelWatch = undefined
      this.endedAt = 0
      this.next = Math.max(this.next, next)
    })
  }

  drop(): void {
    this.droppedTime = this.time
    this.next = this.offset
    this.endedAt = 0
    this.isFinal = false
    this.release()
    // The watch began behind this page.
    this.cancelWatch?.()
    this.cancelWatch = undefined
  }

  close(): void {
    this.notePosition()
    this.drop()
    this.cancelRead?.()
  }

  private get offset(): number {
    return this.page?.buffer.readDoubleLE(this.at) ?? this.next
  }

  notePosition(): void {
    const { log, offset, reader: { position } } = this
    if (position.offsets.get(log) !== offset) position.move(log, offset)
  }

  private release(): void {
    this.page = undefined
    this.reader.sources.release(this)
  }
}
