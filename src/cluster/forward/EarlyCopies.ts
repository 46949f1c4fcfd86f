// Keeps a publisher's order when copies of messages fill a gap. If the peer is already past the position of a copy, the
// copy joins the end of the stream (mergeCopies.ts). Later messages of the same publisher would then arrive first. So
// the origin also sends the copy at once, outside the stream. A part of the cluster.
// Invariant: only sessions with a deduplication window take an early copy, because they skip the copy in the stream.
import type { Message } from "../../mqtt/Message.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import type { MessageId } from "../../router/RemoteRoutes.ts"
import { BodyWriter } from "../BodyWriter.ts"
import { type Bus, type BusPart, FrameKind, type Peer } from "../Bus.ts"
import { type Entry, isAfter, nowhere, originalPosition } from "./Entry.ts"
import { beginMessages, readMessages, writeRun } from "./forwardFrames.ts"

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
