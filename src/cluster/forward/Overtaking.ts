// Lets messages for clean sessions pass an entry that waits for a stalled store of this node. Plain state of one
// PeerStream. It offers one frame of entries at a time, outside the positions of the stream. Each entry gets a ticket, by
// which the peer recognises a repetition. The peer takes entries until one needs its store, and names the last ticket.
// Invariants: an entry leaves either in an offer or in the stream. It passes no message of its own publisher, unless that
// message waits for a store that counts as down.
import type { Journal } from "../../store/Journal.ts"
import type { BodyWriter } from "../frameBody.ts"
import type { Entry, Position } from "./Entry.ts"
import { beginMessages, frameBytes, writeRunWithoutOwner } from "./forwardFrames.ts"

/** A choice may read all unsent entries. So a long outbox gets a pause, which leaves most of the time to the clients. */
const entriesForAPause = 1_000
const pauseMillis = 5

export class Overtaking {
  /** True while the peer's response is awaited on this link. */
  isAsking = false
  /** The ticket of the first offered entry. The others follow it. */
  private ticket: Position
  private offered: ReadonlyArray<Entry> = []
  private readonly declined = new WeakSet<Entry>()
  private readonly journal: Journal
  /** The earliest time for the next choice. */
  choosesAt = 0

  constructor(epoch: number, journal: Journal) {
    this.ticket = { epoch, sequence: 1 }
    this.journal = journal
  }

  get hasOffer(): boolean {
    return this.offered.length > 0
  }

  /** Makes the next offer from the entries that the stream has not sent. */
  choose(unsent: ReadonlyArray<Entry>, now: number): void {
    const { committed, failing } = this.journal
    const heldPublishers = new Set<string>()
    const offered: Array<Entry> = []
    let bytes = 0
    for (const entry of unsent) {
      if (bytes >= frameBytes) break
      if (this.mayPass(entry) && !heldPublishers.has(entry.publisher)) {
        entry.isOffered = true
        offered.push(entry)
        bytes += entry.bytes
      } else if (failing === null || entry.storedIn <= committed) heldPublishers.add(entry.publisher)
    }
    this.offered = offered
    this.choosesAt = bytes >= frameBytes ? 0 : now + pauseMillis * Math.floor(unsent.length / entriesForAPause)
  }

  /** Only the peer knows whether the members of a shared group are durable. */
  private mayPass(entry: Entry): boolean {
    return (!entry.isOwed || entry.target.groups.length > 0) && !entry.isStored && !this.declined.has(entry)
  }

  write(writer: BodyWriter, now: number): Uint8Array {
    beginMessages(writer, this.ticket)
    for (const [index, entry] of this.offered.entries()) {
      if (!entry.isGone) writeRunWithoutOwner(writer, entry, index, now)
    }
    return writer.written()
  }

  /** Ends the offer. Returns the entries that the peer has taken. */
  onResponse(last: Position): ReadonlyArray<Entry> {
    const { offered, ticket: { epoch, sequence } } = this
    const taken = last.epoch === epoch ? Math.max(0, last.sequence + 1 - sequence) : 0
    const declined = offered.slice(taken).find((entry) => !entry.isGone)
    if (declined !== undefined) this.declined.add(declined)
    for (const entry of offered) entry.isOffered = false
    this.ticket = { epoch, sequence: sequence + offered.length }
    this.offered = []
    this.isAsking = false
    return offered.slice(0, taken)
  }
}
