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
}

/** Where deliveries come from. Session 0 is in no store, so nothing can be remembered of it. */
export type TakenFrom = Pick<TakenRange, "node" | "session">

/** The limit of ranges. A session reaches it if it moves this often without a response from its former nodes. */
const maxNotes = 16

export class TakenDeliveries {
  all: ReadonlyArray<TakenRange>
  private readonly ghosts = new WeakMap<TakenRange, number>()

  constructor(notes: ReadonlyArray<TakenRange>) {
    this.all = notes.slice(-maxNotes)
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

  add({ node, session }: TakenFrom, sequence: number, descends: boolean): void {
    if (session === 0) return
    const before = this.of({ node, session })
    const note = {
      node,
      session,
      sequence: Math.max(sequence, before?.sequence ?? 0),
      descends: before?.descends ?? descends
    }
    const ghost = before === undefined ? undefined : this.ghosts.get(before)
    if (ghost !== undefined) this.ghosts.set(note, ghost)
    this.all = [...this.all.filter((one) => one !== before), note].slice(-maxNotes)
  }

  /** Returns true if there was a range. */
  forget(from: TakenFrom): boolean {
    const note = this.of(from)
    this.all = this.all.filter((one) => one !== note)
    return note !== undefined
  }

  /** `session` is the number of the session that has taken them, in the store of this node. */
  save(journal: Journal, clientId: string, session: number): void {
    if (this.all.length === 0) return void journal.deleteRecord(takenKind, String(session))
    const to = new RecordWriter(64)
    to.text(clientId)
    writeTaken(to, this.all)
    journal.putRecord(takenKind, String(session), to.written().slice())
  }

  private of({ node, session }: TakenFrom): TakenRange | undefined {
    return this.all.find((one) => one.node === node && one.session === session)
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

export const decodeTaken = (
  bytes: Uint8Array
): { readonly clientId: string; readonly notes: ReadonlyArray<TakenRange> } => {
  const from = new RecordReader(bytes)
  return { clientId: from.text(), notes: readTaken(from) }
}
