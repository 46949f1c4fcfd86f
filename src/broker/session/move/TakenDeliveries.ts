// Remembers which deliveries a session has taken from sessions that other nodes had for its client. Until the other
// node says that its session has ended, it may offer them again after a crash of either node. The store has these
// ranges in the batch of the deliveries themselves, and they move with the session. A delivery that was
// taken is not taken again, even if the session has moved on.
import type { StoredDelivery } from "../../../store/Engine.ts"
import type { Journal } from "../../../store/Journal.ts"
import { RecordReader } from "../../../store/records/RecordReader.ts"
import { RecordWriter } from "../../../store/records/RecordWriter.ts"
import { isShared } from "../../router/Subscription.ts"

export const takenKind = "session_taken"

export interface TakenRange {
  readonly node: string
  /** The number of that session in the store of that node. */
  readonly session: number
  /** The sequence of the last delivery that was taken. */
  readonly sequence: number
  /**
   * True if this session continues the other one, with the same subscriptions all the time. Otherwise the deliveries of
   * the other one were merged into this one.
   */
  readonly descends: boolean
  /** Set if the queue of that session comes in pages, after its first part. */
  readonly remainder?: Remainder | undefined
}

/** The part of a long queue that follows the first part of its session. */
export interface QueueRemainder {
  /** The sequence of its last delivery. */
  readonly last: number
  /** The number of its deliveries that have not arrived. */
  readonly count: number
}

export interface Remainder extends QueueRemainder {
  /** The sequence up to which it has arrived. */
  readonly through: number
  /**
   * True if this session has inherited the deduplication window of the other one. That window knows these messages
   * already, so no other copy of them is taken, and the window cannot tell which of them have arrived.
   */
  readonly isInherited: boolean
}

const isOpen = ({ remainder }: TakenRange): boolean => remainder !== undefined && remainder.through < remainder.last

const isDebt = (range: TakenRange): boolean => isOpen(range) && range.remainder?.isInherited === true

const throughOf = ({ remainder, sequence }: TakenRange): number => remainder?.through ?? sequence

export const isSameSession = (one: TakenFrom, other: TakenFrom): boolean =>
  one.node === other.node && one.session === other.session

/** Where deliveries come from. Session 0 is in no store, so nothing can be remembered of it. */
export type TakenFrom = Pick<TakenRange, "node" | "session">

/** The limit of ranges. A session reaches it if it moves this often without a response from its former nodes. */
const maxNotes = 16

export class TakenDeliveries {
  all: ReadonlyArray<TakenRange> = []
  /** The ranges whose inherited remainder has not arrived completely. */
  debts: ReadonlyArray<TakenRange> = []
  private readonly ghosts = new WeakMap<TakenRange, number>()

  constructor(notes: ReadonlyArray<TakenRange>) {
    this.set(notes)
  }

  /** The sequence up to which the remainder of this session has arrived. 0: none is known. */
  arrivedThrough(from: TakenFrom): number {
    return this.of(from)?.remainder?.through ?? 0
  }

  /** The debts that another session can pay, because it has taken more of their deliveries. */
  debtsPaidBy(theirs: ReadonlyArray<TakenRange>): ReadonlyArray<TakenRange> {
    return this.debts.filter((debt) =>
      theirs.some((one) => isSameSession(one, debt) && throughOf(one) > throughOf(debt))
    )
  }

  /** Returns the deliveries that have not been taken before. */
  unknown(from: TakenFrom, rows: ReadonlyArray<StoredDelivery>): ReadonlyArray<StoredDelivery> {
    const note = this.of(from)
    if (note === undefined) return rows
    const last = this.ghosts.get(note) ?? Infinity
    // A message of a shared group went only to the old copy.
    return rows.filter(({ sequence, topicFilter }) =>
      sequence > note.sequence && (sequence <= last || isShared(topicFilter))
    )
  }

  /**
   * The other node offers its session again after a restart. `restored` is the last delivery that it had at the
   * restart, or 0 if it was not restarted. Deliveries up to `restored` may be missing here. Newer deliveries have
   * reached this session too, because the other session was only an old copy by then.
   */
  offered(from: TakenFrom, restored: number): void {
    const note = this.of(from)
    if (note?.descends === true && restored > 0) this.ghosts.set(note, restored)
  }

  /** Adds a range of another session. `descends` means that this session continues that one. */
  inherit(range: TakenRange, descends: boolean): void {
    const [own, theirs] = [this.of(range)?.remainder, range.remainder]
    const remainder = own === undefined
      ? theirs && { ...theirs, isInherited: descends && theirs.isInherited }
      : { ...own, through: Math.max(own.through, throughOf(range)) }
    this.put({ ...range, descends: descends && range.descends, remainder })
  }

  /** The session has taken these rows. Unless `isPartial`, the remainder has no further ones. */
  add(from: TakenFrom, rows: ReadonlyArray<StoredDelivery>, descends: boolean, isPartial: boolean): void {
    const [before, sequence] = [this.of(from)?.remainder, rows.at(-1)?.sequence ?? 0]
    const remainder = before && {
      ...before,
      through: Math.max(before.through, sequence, isPartial ? 0 : before.last),
      count: Math.max(0, before.count - rows.filter((row) => row.sequence > before.through).length)
    }
    this.put({ node: from.node, session: from.session, sequence, descends, remainder })
  }

  /**
   * The first part of a long queue has arrived, and ends with the sequence `through`. A donor that begins again keeps
   * the remainder of its earlier attempt.
   */
  expect(from: TakenFrom, remainder: Remainder): void {
    const range = this.of(from)
    if (range !== undefined && (remainder.isInherited || range.remainder === undefined)) {
      this.put({ ...range, remainder })
    }
  }

  /** No page follows any more, so the ranges of long queues go. Returns the debts that were open. */
  closeRemainders(): ReadonlyArray<TakenRange> {
    const { debts } = this
    this.set(this.all.filter(({ remainder }) => remainder === undefined))
    return debts
  }

  private put(range: TakenRange): void {
    if (range.session === 0) return
    const before = this.of(range)
    const note = {
      ...range,
      sequence: Math.max(range.sequence, before?.sequence ?? 0),
      descends: before?.descends ?? range.descends
    }
    const ghost = before === undefined ? undefined : this.ghosts.get(before)
    if (ghost !== undefined) this.ghosts.set(note, ghost)
    this.set([...this.all.filter((one) => one !== before), note])
  }

  /** The oldest ranges give way, but no debt does. */
  private set(ranges: ReadonlyArray<TakenRange>): void {
    this.all = ranges.filter((range, at) => at >= ranges.length - maxNotes || isDebt(range))
    this.debts = this.all.filter(isDebt)
  }

  /** Returns true if there was a range. */
  forget(from: TakenFrom): boolean {
    const note = this.of(from)
    this.set(this.all.filter((one) => one !== note))
    return note !== undefined
  }

  /** `session` is the number of the session that has taken them, in the store of this node. */
  save(journal: Journal, clientId: string, session: number): void {
    if (this.all.length === 0) return void journal.deleteRecord(takenKind, String(session))
    const to = new RecordWriter(64)
    to.text(clientId)
    writeTaken(to, this.all)
    writeRemainders(to, this.all)
    journal.putRecord(takenKind, String(session), to.written().slice())
  }

  private of(from: TakenFrom): TakenRange | undefined {
    return this.all.find((one) => isSameSession(one, from))
  }
}

export const writeTaken = (to: RecordWriter, notes: ReadonlyArray<TakenRange>): void => {
  to.uint16(notes.length)
  for (const { descends, node, sequence, session } of notes) {
    to.uint8(descends ? 1 : 0)
    to.text(node)
    to.float64(session)
    to.float64(sequence)
  }
}

export const readTaken = (from: RecordReader): ReadonlyArray<TakenRange> =>
  Array.from(
    { length: from.uint16() },
    () => ({
      descends: from.uint8() === 1,
      node: from.text(),
      session: from.float64(),
      sequence: from.float64()
    })
  )

export const hasRemainders = (ranges: ReadonlyArray<TakenRange>): boolean =>
  ranges.some(({ remainder }) => remainder !== undefined)

export const hasDebts = (ranges: ReadonlyArray<TakenRange>): boolean => ranges.some(isDebt)

/** The remainders follow all ranges, in their order. */
export const writeRemainders = (to: RecordWriter, ranges: ReadonlyArray<TakenRange>): void => {
  for (const { remainder } of ranges) {
    to.uint8(remainder === undefined ? 0 : remainder.isInherited ? 2 : 1)
    if (remainder === undefined) continue
    for (const value of [remainder.last, remainder.count, remainder.through]) to.float64(value)
  }
}

export const readRemainders = (from: RecordReader, ranges: ReadonlyArray<TakenRange>): ReadonlyArray<TakenRange> =>
  ranges.map((range) => {
    const kind = from.uint8()
    if (kind === 0) return range
    const [last, count, through] = [from.float64(), from.float64(), from.float64()]
    return { ...range, remainder: { last, count, through, isInherited: kind === 2 } }
  })

export const decodeTaken = (
  bytes: Uint8Array
): { readonly clientId: string; readonly notes: ReadonlyArray<TakenRange> } => {
  const from = new RecordReader(bytes)
  const [clientId, notes] = [from.text(), readTaken(from)]
  return { clientId, notes: readRemainders(from, notes) }
}
