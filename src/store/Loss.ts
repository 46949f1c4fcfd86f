// Data lost to damage. An engine reports each loss, and stores it as a record in the transaction that removes the
// damaged row. So a loss survives restarts, backups and exports, until an operator accepts it.
import { Buffer } from "node:buffer"

export const lossKind = "store_loss"

export interface Loss {
  /** The key of its record. */
  readonly id: string
  /**
   * The table of the lost row (docs/internals/store.md). "log" is one or more commits, which may have changed any
   * table.
   */
  readonly table: string
  /** The key of the lost row, or its beginning, as far as it is certain. Empty: any rows of the table. */
  readonly key: ReadonlyArray<number | string>
  /** Calendar time in ms. */
  readonly foundAt: number
}

/** A `RecordRow`. Engine.ts imports this file. */
interface LossRecord {
  readonly kind: string
  readonly key: string
  readonly value: Uint8Array
}

export const newLoss = (table: string, key: Loss["key"]): Loss => ({
  id: Buffer.from(crypto.getRandomValues(new Uint8Array(8))).toString("hex"),
  table,
  key,
  foundAt: Date.now()
})

export const writeLoss = ({ id, ...loss }: Loss): LossRecord => ({
  kind: lossKind,
  key: id,
  value: Buffer.from(JSON.stringify(loss))
})

/** If the record itself is unreadable, anything may be lost. */
export const readLoss = ({ key: id, value }: LossRecord): Loss => {
  try {
    const { foundAt, key, table } = JSON.parse(Buffer.from(value).toString())
    return { id, table: String(table), key: [...key], foundAt: Number(foundAt) }
  } catch {
    return { id, table: "log", key: [], foundAt: 0 }
  }
}

/** The losses that an open engine finds. It reports a loss before the read that found it returns. */
export class LossFeed {
  private readonly unread: Array<Loss> = []
  report: (loss: Loss) => void = (loss) => void this.unread.push(loss)

  /** The only follower also gets the losses so far. */
  follow(follower: (loss: Loss) => void): void {
    this.report = follower
    for (const loss of this.unread.splice(0)) follower(loss)
  }
}
