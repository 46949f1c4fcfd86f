// The batches of one stream that the holder has not committed yet. They leave in pieces, within two windows: a small one
// for the link, so that other frames wait little, and a larger one for the holder's memory.
import type { NumberedBatch } from "../../store/replication/Backlog.ts"
import { BodyWriter } from "../frameBody.ts"
import { type Ack, pieceBytes, PieceHead } from "./frames.ts"

const linkWindow = 512 * 1024
const holderWindow = 4 * 1024 * 1024

interface Queued extends NumberedBatch {
  readonly queuedAt: number
  /** The bytes of the stream before this batch. */
  readonly offset: number
}

const writer = new BodyWriter()

export class Outflow {
  private readonly stream: number
  private readonly send: (body: Uint8Array) => boolean
  private readonly now: () => number
  private readonly batches: Array<Queued> = []
  /** The index of the batch with the next piece. */
  private sending = 0
  private queued = 0
  private sent = 0
  private received = 0
  private committed = 0

  constructor(stream: number, send: Outflow["send"], now: () => number) {
    this.stream = stream
    this.send = send
    this.now = now
  }

  get bytes(): number {
    return this.queued - this.committed
  }

  get hasRoom(): boolean {
    return this.bytes < holderWindow
  }

  push({ bytes, commit }: NumberedBatch): void {
    this.batches.push({ bytes, commit, queuedAt: this.now(), offset: this.queued })
    this.queued += bytes.length
  }

  /** Returns the last batch that this has confirmed. */
  acknowledge({ committed, received }: Ack): Queued | undefined {
    if (committed > received || received > this.sent) throw new RangeError("an acknowledgement of unsent bytes")
    this.received = received
    this.committed = committed
    const open = this.batches.findIndex(({ bytes, offset }) => offset + bytes.length > committed)
    const done = this.batches.splice(0, open < 0 ? this.batches.length : open)
    this.sending -= done.length
    return done.at(-1)
  }

  flush(): void {
    for (let batch = this.batches[this.sending]; batch !== undefined; batch = this.batches[this.sending]) {
      const { bytes, commit, offset } = batch
      if (this.sent - this.received >= linkWindow || offset - this.committed >= holderWindow) return
      const piece = bytes.subarray(this.sent - offset, this.sent - offset + pieceBytes)
      const isLast = this.sent + piece.length === offset + bytes.length
      PieceHead.writeTo(writer.reset(), { stream: this.stream, commit, isLast })
      if (!this.send(writer.raw(piece).written())) return
      this.sent += piece.length
      if (isLast) this.sending++
    }
  }
}
