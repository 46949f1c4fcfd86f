// Keeps a publisher's order when copies of messages fill a gap. If the peer is already past the position of a copy, the
// copy joins the end of the stream (`mergeCopies`). Later messages of the same publisher would then arrive first. So
// the origin also sends the copy at once, outside the stream. A part of the cluster.
// Invariant: only sessions with a deduplication window take an early copy, because they skip the copy in the stream.
import type { MessageId } from "../../broker/router/RemoteRoutes.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { BodyWriter } from "../frameBody.ts"
import { type Entry, isAfter, nowhere, originalPosition, type Position } from "./Entry.ts"
import { beginMessages, readMessages, writeRun } from "./forwardFrames.ts"

interface Merged {
  readonly entries: Array<Entry | undefined>
  /**
   * Copies that need a new position, because the peer is already past their position or another entry has it. The list
   * also has later copies of the same publisher, to keep that publisher's order.
   */
  readonly late: Array<Entry>
}

/**
 * Merges entries that were copied from one peer's stream into another peer's stream. The result has each position once.
 * All lists are in the order of positions. The peer takes only entries after `reached`. `epoch` is the epoch of new
 * positions.
 */
export const mergeCopies = (
  copies: ReadonlyArray<Entry>,
  among: ReadonlyArray<Entry | undefined>,
  reached: Position,
  epoch: number
): Merged => {
  const entries: Array<Entry | undefined> = []
  const late: Array<Entry> = []
  const latePublishers = new Set<string>()
  let at = 0
  for (const copy of copies) {
    let other = among[at]
    while (other !== undefined && isAfter(copy, other)) {
      entries.push(other)
      other = among[++at]
    }
    const before = entries[entries.length - 1] ?? reached
    const isFree = (other === undefined || isAfter(other, copy)) && isAfter(copy, before)
    if (!isFree || copy.epoch > epoch || !isAfter(copy, reached)) latePublishers.add(copy.publisher)
    if (latePublishers.has(copy.publisher)) late.push(copy)
    else entries.push(copy)
  }
  return { entries: [...entries, ...among.slice(at)], late }
}

const positionOf = (entry: Entry) => originalPosition(entry.target.groups, entry)

/** Returns the copies that stand behind a later message of their publisher. `unsent` is the rest of a stream. */
export const overtakenCopies = (unsent: ReadonlyArray<Entry>): ReadonlyArray<Entry> => {
  const firsts = new Map<string, Entry>()
  return unsent.filter((entry) => {
    const first = firsts.get(entry.publisher)
    if (first === undefined) firsts.set(entry.publisher, entry)
    return first !== undefined && isAfter(positionOf(first), positionOf(entry))
  })
}

/** Stops when the link is congested. The other copies then arrive only in the stream. */
export const sendEarly = (bus: Bus, peer: string, copies: ReadonlyArray<Entry>, now: number): void => {
  const writer = new BodyWriter()
  for (const copy of copies) {
    beginMessages(writer, positionOf(copy))
    writeRun(writer, copy, 0, now)
    if (bus.isCongested(peer) || !bus.send(peer, FrameKind.EarlyCopy, writer.written())) return
  }
}

export interface EarlyCopiesOptions {
  readonly topics: TopicTable
  readonly now: () => number
  /** Returns the client ids that have a gap with one of these keys. */
  readonly clientsOf: (keys: ReadonlyArray<string>) => ReadonlySet<string>
  /** Returns true if the session has a deduplication window. It then keeps it as long as after a move. */
  readonly renewDedup: (clientId: string) => boolean
  readonly deliver: (message: Message, clientIds: ReadonlySet<string>, id: MessageId) => void
}

export class EarlyCopies implements BusPart {
  readonly kinds = [FrameKind.EarlyCopy]
  private readonly options: EarlyCopiesOptions

  constructor(options: EarlyCopiesOptions) {
    this.options = options
  }

  /** A frame has one run. */
  receive({ name }: Peer, _: FrameKind, body: Buffer): void {
    const { clientsOf, deliver, now, renewDedup, topics } = this.options
    let next = nowhere
    let clientIds: ReadonlySet<string> | undefined
    readMessages(body, topics, now(), {
      run: (epoch, sequence) => {
        next = { epoch, sequence }
        return true
      },
      message: (message, { groups }) => {
        clientIds ??= new Set([...clientsOf(groups)].filter(renewDedup))
        deliver(message, clientIds, { node: name, ...next })
        next = { epoch: next.epoch, sequence: next.sequence + 1 }
      }
    })
  }
}
