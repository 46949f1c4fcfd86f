// Keeps the receipts in the store. A record has up to 16 receivers, and the first one also has the request. So a command to
// one device is one record, and an acknowledgement in a large fan-out rewrites only a small one. The values are JSON.
// Invariant: a change is written with the batch in which it happened.
import { Buffer } from "node:buffer"
import { getOrInsert } from "../../base/std/collections.ts"
import type { RecordRow } from "../../store/Engine.ts"
import type { Journal } from "../../store/Journal.ts"
import { receiptKind } from "../../store/StoredState.ts"
import { Receipt, type ReceiptRequest } from "./Receipt.ts"
import { type Holding, noHoldings, Receiver } from "./Receiver.ts"

const receiversPerRecord = 16

type ReceiverRow = readonly [
  name: string,
  holdings: ReadonlyArray<Holding>,
  success: Receiver["success"] | 0,
  loss: Receiver["loss"] | 0,
  reasonCode: number,
  at: number,
  expiresAt: number,
  flags: number
]

type Head = readonly [
  request: ReceiptRequest | 0,
  publishedAt: number,
  told: string,
  unfollowed: number,
  isSpread: boolean,
  archivedCounts: ReadonlyArray<readonly [string, number]> | 0,
  commandBytes?: number,
  archive?: readonly [buckets: number, bytes: number, isPartial: boolean] | 0
]

/** A stored record, or a whole receipt on its way to another node. */
export type ReceiptRow = readonly [receivers: ReadonlyArray<ReceiverRow>, head?: Head]

const [inFlight, inMemory, wasSent, mayBeArchived] = [1, 2, 4, 8]

const rowOfReceiver = (one: Receiver): ReceiverRow => {
  const flags = (one.isInFlight ? inFlight : 0) | (one.isStored ? 0 : inMemory) |
    (one.wasSent ? wasSent : 0) | (one.mayBeArchived ? mayBeArchived : 0)
  return [one.name, one.holdings, one.success ?? 0, one.loss ?? 0, one.reasonCode, one.at, one.expiresAt, flags]
}

const receiverOf = ([name, holdings, success, loss, reasonCode, at, expiresAt, flags]: ReceiverRow): Receiver => {
  const receiver = Object.assign(new Receiver(name), { reasonCode, at, expiresAt })
  receiver.holdings = holdings.length === 0 ? noHoldings : holdings
  receiver.success = success || undefined
  receiver.loss = loss || undefined
  receiver.isInFlight = (flags & inFlight) !== 0
  receiver.isStored = (flags & inMemory) === 0
  receiver.wasSent = (flags & wasSent) !== 0
  receiver.mayBeArchived = (flags & mayBeArchived) !== 0
  return receiver
}

export const rowOf = (receipt: Receipt, from = 0, to = Infinity): ReceiptRow => {
  const { archived, commandBytes, isSpread, publishedAt, receivers, request, told, unfollowed } = receipt
  const rows = receivers.slice(from, to).map(rowOfReceiver)
  if (from > 0) return [rows]
  const counts = archived === undefined ? 0 : [...archived.counts]
  const archive = archived === undefined ? 0 : [archived.buckets, archived.bytes, archived.isPartial] as const
  return [rows, [request ?? 0, publishedAt, told, unfollowed, isSpread, counts, commandBytes, archive]]
}

/** Adds the content of a row to a receipt. */
export const readRow = (receipt: Receipt, [rows, head]: ReceiptRow): Receipt => {
  for (const row of rows) receipt.add(receiverOf(row))
  if (head === undefined) return receipt
  const [request, publishedAt, told, unfollowed, isSpread, counts, commandBytes = 0, archive] = head
  const [buckets, bytes, isPartial] = archive || [0, 0, true]
  receipt.archived = counts === 0 ? undefined : { counts: new Map(counts), buckets, bytes, isPartial }
  return Object.assign(receipt, {
    request: request || undefined,
    publishedAt,
    told,
    unfollowed,
    isSpread,
    commandBytes
  })
}

const recordsOf = (receivers: number): number => Math.max(1, Math.ceil(receivers / receiversPerRecord))

/** The keys ascend with the time, so that a checkpoint changes few pages of the store. */
const keyOf = ({ id, publishedAt }: Receipt, number: number): string =>
  `${Math.floor(publishedAt).toString(36)} ${id} ${number}`

export class StoredReceipts {
  private readonly journal: Journal
  /** The numbers of the changed records. */
  private readonly unsaved = new Map<Receipt, Set<number>>()
  private restored = new Map<string, { readonly publishedAt: number; readonly rows: Array<ReceiptRow> }>()
  private readonly beforeWrite: (receipt: Receipt) => void

  constructor(journal: Journal, beforeWrite: (receipt: Receipt) => void) {
    this.journal = journal
    this.beforeWrite = beforeWrite
    journal.beforeBatch(() => this.write())
  }

  /** Without a receiver, the head has changed. The caller announces the change to the journal. */
  save(receipt: Receipt, receiver?: Receiver): void {
    if (!this.journal.enabled) return
    getOrInsert(this.unsaved, receipt, () => new Set()).add(Math.floor((receiver?.index ?? 0) / receiversPerRecord))
  }

  /** The list has changed, and had this length before. */
  saveAll(receipt: Receipt, formerLength: number): void {
    this.remove(receipt, formerLength)
    this.save(receipt)
    for (let at = 0; at < receipt.receivers.length; at += receiversPerRecord) this.save(receipt, receipt.receivers[at])
  }

  remove(receipt: Receipt, length = receipt.receivers.length): void {
    this.unsaved.delete(receipt)
    for (let number = 0; number < recordsOf(length); number++) {
      this.journal.deleteRecordLazily(receiptKind, keyOf(receipt, number))
    }
  }

  private write(): false {
    for (const [receipt, numbers] of this.unsaved) {
      this.beforeWrite(receipt)
      for (const number of numbers) {
        const row = rowOf(receipt, number * receiversPerRecord, (number + 1) * receiversPerRecord)
        this.journal.putRecordLazily(receiptKind, keyOf(receipt, number), Buffer.from(JSON.stringify(row)))
      }
    }
    this.unsaved.clear()
    return false
  }

  /** Returns false if the record is undecodable. */
  readonly load = ({ key, value }: RecordRow): boolean => {
    const [time = "", id = "", number = "0"] = key.split(" ")
    try {
      const row: ReceiptRow = JSON.parse(Buffer.from(value.buffer, value.byteOffset, value.length).toString())
      if (!row[0].every((one) => typeof one[0] === "string" && Array.isArray(one[1]))) return false
      getOrInsert(this.restored, id, () => ({ publishedAt: parseInt(time, 36), rows: [] })).rows[Number(number)] = row
      return true
    } catch {
      return false
    }
  }

  /** Returns the loaded receipts once, the oldest first. Receivers in damaged records count as not followed. */
  takeRestored(): ReadonlyArray<Receipt> {
    const all = Array.from(this.restored, ([id, { publishedAt, rows }]) => {
      const receipt = new Receipt(id, undefined, publishedAt)
      for (const row of rows) if (row !== undefined) readRow(receipt, row)
      if (!rows.includes(undefined as never)) return receipt
      receipt.unfollowed ||= 1
      this.saveAll(receipt, rows.length * receiversPerRecord)
      return receipt
    })
    this.restored = new Map()
    return all.sort((one, other) => one.publishedAt - other.publishedAt)
  }
}
