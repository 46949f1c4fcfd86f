// Turns the damage that reads and checkpoints find into losses, reports them and stores them. Part of the LogStore.
// Invariant: each write to the tables also stores the losses so far. So no evidence is removed without its loss.
import { noChanges } from "../Engine.ts"
import { type Loss, lossKind, newLoss, readLoss, writeLoss } from "../Loss.ts"
import { RecordReader } from "../records/RecordReader.ts"
import { readRecord } from "../records/rows.ts"
import { flipBack, intactRecords, withFlippedBit } from "./checksums.ts"
import { type LogRecord, Operation } from "./LogRecord.ts"
import { recordKeyOf, tableRows, topicOf } from "./packBatch.ts"
import { type Damaged, type KeyedRow, type Lost, noWrites, type Step, type Tables, type Writes } from "./Tables.ts"

/** If this many losses share the beginning of their key, further ones get only that beginning. */
const maxAlike = 32

export const anything: Lost = { table: "log", key: [] }

const covers = (wide: Lost, { key, table }: Lost): boolean =>
  wide.table === table && wide.key.every((part, index) => part === key[index])

/** Returns the loss that stands for `lost`, and adds it to `known` if it is new. */
export const mergeLoss = (known: Array<Loss>, lost: Lost): Loss => {
  const { key, table } = lost
  if (table === "record" && key[0] === lossKind) return mergeLoss(known, anything)
  const covering = known.find((loss) => covers(loss, lost))
  if (covering !== undefined) return covering
  const countAlike = (length: number) =>
    known.filter((loss) => covers({ table, key: key.slice(0, length) }, loss)).length
  // A record keeps its kind, because a loss of any kind locks clients out.
  let length = table === "record" ? 1 : 0
  while (length < key.length && countAlike(length) < maxAlike * (key.length - length)) length++
  const loss = newLoss(table, key.slice(0, length))
  known.push(loss)
  return loss
}

export const lossRows = (losses: ReadonlyArray<Loss>): Writes["rows"] =>
  tableRows({ ...noChanges, records: losses.map(writeLoss) })

export const nameOf = ({ key, table }: Lost): string => [table, ...key].join(" ")

export class LossRecorder {
  /** The losses that the tables do not have yet. A reader never stores them. */
  readonly unsaved: Array<Loss> = []
  /** By name. Each read finds a damaged row again until a write has removed it. */
  private readonly damaged = new Map<string, Damaged>()
  private readonly unreported: Array<Lost> = []
  private readonly onFound: (damaged: Damaged) => void
  private readonly onLoss: (loss: Loss) => void

  constructor(onFound: (damaged: Damaged) => void, onLoss: (loss: Loss) => void = () => {}) {
    this.onFound = onFound
    this.onLoss = onLoss
  }

  readonly onDamage = (damaged: Damaged): void => {
    if (this.damaged.has(nameOf(damaged))) return
    this.damaged.set(nameOf(damaged), damaged)
    for (const lost of damaged.lost ?? [damaged]) this.unreported.push(lost)
    this.onFound(damaged)
  }

  get isSaved(): boolean {
    return this.damaged.size === 0
  }

  get hasUnreported(): boolean {
    return this.unreported.length > 0
  }

  /** The sessions whose own row the next write removes. */
  get sessions(): ReadonlyArray<number> {
    return [...this.damaged.values()].flatMap(({ key, table }) => table === "session" ? Number(key[0]) : [])
  }

  /** `stored` has the records of `lossKind`. A loss that covers new damage is reported again, with the same id. */
  report(stored: ReadonlyArray<KeyedRow<string>>): void {
    const known = [...stored.map(({ body }) => readLoss(readRecord(new RecordReader(body)))), ...this.unsaved]
    const before = known.length
    const losses = new Set(this.unreported.splice(0).map((lost) => mergeLoss(known, lost)))
    this.unsaved.push(...known.slice(before))
    for (const loss of losses) this.onLoss(loss)
  }

  /** One transaction removes the damaged rows, stores their losses and does `writes`. */
  *write<Wait>(tables: Tables<Wait>, writes = noWrites): Step<Wait> {
    if (this.isSaved) return yield* tables.write(writes)
    this.report([])
    const rows = [...lossRows(this.unsaved), ...writes.rows]
    yield* tables.write({ ...writes, damaged: [...this.damaged.values()], rows })
    this.damaged.clear()
    this.unsaved.length = 0
  }
}

const sizeBits = 32

/**
 * Says which rows the damaged bytes of a commit would have changed. If one bit is flipped, the checksum shows which
 * one, and that proves the keys. The content is not used: a checksum of 32 bits is too weak to vouch for a guess.
 */
export const lostInLog = (damaged: Uint8Array): ReadonlyArray<Lost> => {
  let records = intactRecords(flipBack(damaged) ?? damaged)
  // After a flip in the size of a record, the damaged bytes also have the records behind it.
  for (let bit = 0; bit < sizeBits; bit++) records ??= intactRecords(withFlippedBit(damaged, bit))
  return records?.map(rowOf) ?? [anything]
}

const rowOf = (record: LogRecord): Lost => {
  const { a, b, operation } = record
  switch (operation) {
    case Operation.Batch:
      return { table: "highest", key: [] }
    case Operation.PutSession:
    case Operation.EndSession:
      return { table: "session", key: [a] }
    case Operation.PutSubscription:
    case Operation.EndSubscription:
      return { table: "subscription", key: [a, topicOf(record)] }
    case Operation.PutMessage:
      return { table: "message", key: [a] }
    case Operation.PutDelivery:
    case Operation.PutSharedDelivery:
      return { table: "delivery", key: [a, b] }
    case Operation.SetExchanges:
    case Operation.EndDeliveries:
      return { table: "delivery", key: [a] }
    case Operation.PutAwaitingPubrel:
    case Operation.EndAwaitingPubrel:
      return { table: "awaiting_pubrel", key: [a, b] }
    case Operation.PutRetained:
    case Operation.EndRetained:
      return { table: "retained", key: [topicOf(record)] }
    case Operation.PutRecord:
    case Operation.EndRecord:
    case Operation.RecordInTable:
      return { table: "record", key: recordKeyOf(record) }
    default:
      return anything
  }
}
