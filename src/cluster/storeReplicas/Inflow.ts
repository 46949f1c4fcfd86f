// The holder's side of one stream. It joins the pieces to batches, and acknowledges them.
import { Buffer } from "node:buffer"
import { sumOf } from "../../base/std/collections.ts"
import type { NumberedBatch } from "../../store/replication/Backlog.ts"
import { Ack, pieceBytes } from "./frames.ts"

export class Inflow {
  readonly stream: number
  private readonly send: (ack: Uint8Array) => void
  private pieces: Array<Uint8Array> = []
  private batches: Array<NumberedBatch> = []
  private received = 0
  private reported = 0
  private committed = 0

  constructor(stream: number, send: Inflow["send"]) {
    this.stream = stream
    this.send = send
  }

  /** Copies the piece. Returns true if it has completed the first batch that waits. */
  add(piece: Uint8Array, commit: number, isLast: boolean): boolean {
    this.pieces.push(new Uint8Array(piece))
    this.received += piece.length
    if (this.received - this.reported >= pieceBytes) this.acknowledge()
    if (!isLast) return false
    const { pieces } = this
    this.pieces = []
    return this.batches.push({ commit, bytes: pieces.length === 1 && pieces[0] || Buffer.concat(pieces) }) === 1
  }

  /** All that wait share one commit. So a holder that is behind needs fewer syncs than its owner, and catches up. */
  take(): ReadonlyArray<NumberedBatch> {
    const { batches } = this
    this.batches = []
    return batches
  }

  confirm(batches: ReadonlyArray<NumberedBatch>): void {
    this.committed += sumOf(batches, ({ bytes }) => bytes.length)
    this.acknowledge()
  }

  acknowledge(): void {
    const { committed, received, stream } = this
    this.reported = received
    this.send(Ack.write({ stream, received, committed }))
  }
}
