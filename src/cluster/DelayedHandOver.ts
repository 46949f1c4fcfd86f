// Gives the delayed messages of a node that leaves to another member, the successor, and takes those of other nodes.
// They travel in chunks, one at a time. A part of the cluster.
// Invariant: a message is published by one node, also if one of the two crashes. The sender stores its intent before it
// sends a chunk, and then does not publish these messages. The successor stores them together with the id of the
// chunk, so it recognises a chunk that comes again. Without a response, the sender takes the chunk back after a
// minute. With QoS 2 it also waits until the successor is no member any more.
import { randomUUID } from "node:crypto"
import { decodeDelayed, type DelayedMessage } from "../broker/publish/delayed/DelayedMessage.ts"
import type { DelayedMessages } from "../broker/publish/delayed/DelayedMessages.ts"
import type { Counters } from "../metrics/Counters.ts"
import type { EventLog } from "../metrics/EventLog.ts"
import type { TopicTable } from "../mqtt/TopicTable.ts"
import { whenCommitted } from "../store/whenCommitted.ts"
import { clusterTrouble } from "./alerts.ts"
import { type BusPart, FrameKind, type Peer } from "./Bus.ts"
import { BodyReader, BodyWriter } from "./frameBody.ts"
import { requestKind } from "./requests/RequestKind.ts"
import type { PostingContext } from "./sessions/ClusterContext.ts"

/** The only record of this kind has the id of the chunk and the ids of its messages. Its key is the successor. */
export const intentKind = "delayed_promise"
/** A record has the id of the last chunk from the node in its key. The key of an inherited one begins with that id. */
export const ackKind = "delayed_receipt"

export interface DelayedHandOverOptions
  extends Pick<PostingContext, "bus" | "journal" | "members" | "now" | "post" | "requests"> {
  readonly delayed: DelayedMessages
  readonly topics: TopicTable
  readonly counters: Counters
  readonly log: EventLog
  /** False if this node leaves too. */
  readonly isMember: () => boolean
}

interface Chunk {
  readonly id: string
  readonly successor: string
  messages: ReadonlyArray<DelayedMessage>
  /** The batch that stores the intent. */
  readonly batch: number
  packedAt: number
  sentAt: number
}

type Ack = readonly [id: string, sender: string]

const keepAcks = requestKind<ReadonlyArray<Ack>, void>("delayed receipts")

const chunkSize = { messages: 500, bytes: 256 * 1024 }
/** A chunk without a response is sent again after the first time, and taken back after the second one, in ms. */
const repeatMillis = 2_000
const timeoutMillis = 60_000

export class DelayedHandOver implements BusPart {
  readonly kinds = [FrameKind.DelayedChunk, FrameKind.DelayedAck]
  /** While this node leaves: the members that may get its messages. */
  candidates: (() => ReadonlyArray<string>) | undefined
  private readonly options: DelayedHandOverOptions
  /** The peers that have refused a chunk. They are asked again when no other is left. */
  private readonly refusers = new Set<string>()
  private readonly acks = new Map<string, string>()
  /** The senders of chunks whose successors have left, by the id of the chunk. */
  private readonly inherited = new Map<string, string>()
  /** The last refused chunk of each sender. Its copies are refused too, because the sender takes it back. */
  private readonly refusals = new Map<string, string>()
  /** How far this node's clock is ahead of a sender's. All its chunks get the same shift, which keeps their order. */
  private readonly shifts = new Map<string, number>()
  private chunk: Chunk | undefined

  constructor(options: DelayedHandOverOptions) {
    this.options = options
    options.requests.serve(keepAcks, (acks) => this.inheritAcks(acks))
  }

  /** Call this after the messages are restored. */
  restoreIntent(successor: string, record: Uint8Array): void {
    const { delayed, now } = this.options
    const [id = "", ...ids] = Buffer.from(record).toString().split(" ")
    const messages = ids.flatMap((one) => delayed.get(one) ?? [])
    for (const message of messages) this.markLeaving(message)
    this.chunk = { id, successor, messages, batch: 0, packedAt: now(), sentAt: 0 }
  }

  restoreAck(key: string, record: Uint8Array): void {
    const id = Buffer.from(record).toString()
    if (key.startsWith(`${id} `)) this.inherited.set(id, key.slice(id.length + 1))
    else this.acks.set(key, id)
  }

  linkUp({ name }: Peer): void {
    for (const [id, sender] of this.inherited) if (sender === name) this.respond(sender, id, true)
  }

  linkDown({ name }: Peer): void {
    this.refusers.delete(name)
    this.refusals.delete(name)
    this.shifts.delete(name)
  }

  receive({ name }: Peer, kind: FrameKind, body: Buffer): void {
    const reader = new BodyReader(body)
    if (kind === FrameKind.DelayedChunk) this.onChunk(name, reader)
    else this.onResponse(reader.text(), reader.uint8() !== 0)
  }

  tick(): void {
    const { journal, log, now, requests } = this.options
    const chunk = this.chunk ??= this.pack()
    if (chunk === undefined) return
    // A slow link may still carry the chunk, and a repeat would only queue up behind it.
    if (chunk.sentAt > 0 && requests.isBehind(chunk.successor)) return void (chunk.packedAt = chunk.sentAt = now())
    if (now() - chunk.packedAt >= timeoutMillis && !this.awaitsSuccessor(chunk)) {
      const fields = { node: chunk.successor, messages: chunk.messages.length }
      log.warning(
        "cluster: a node has not confirmed delayed messages, so both nodes may publish them",
        fields,
        clusterTrouble
      )
      this.takeBack(chunk)
    } else if (chunk.batch <= journal.committed && now() - chunk.sentAt >= repeatMillis) this.send(chunk)
  }

  // --- the sender --------------------------------------------------------------------------------------------------

  /** A dead member may have the chunk in its store. */
  private awaitsSuccessor({ successor, messages }: Chunk): boolean {
    return this.isInCluster(successor) && messages.some(({ qos }) => qos === 2)
  }

  private isInCluster(name: string): boolean {
    return (this.options.members.status(name) ?? "left") !== "left"
  }

  /** One successor gets all messages, so they keep their order. */
  private pack(): Chunk | undefined {
    const { bus, delayed, journal, now, post } = this.options
    const successor = this.candidates?.().find((name) => bus.peers.has(name) && !this.refusers.has(name))
    if (successor === undefined) this.refusers.clear()
    if (successor === undefined || delayed.first === undefined) return undefined
    const messages = delayed.next(chunkSize)
    for (const message of messages) this.markLeaving(message)
    const id = randomUUID()
    const batch = this.storeIntent({ id, successor, messages })
    whenCommitted(journal, batch, () => post(() => this.tick()))
    return { id, successor, messages, batch, packedAt: now(), sentAt: 0 }
  }

  private storeIntent({ successor, id, messages }: Pick<Chunk, "successor" | "id" | "messages">): number {
    return this.options.journal.putRecord(
      intentKind,
      successor,
      Buffer.from([id, ...messages.map((one) => one.id)].join(" "))
    )
  }

  private markLeaving(message: DelayedMessage): void {
    this.options.delayed.take(message)
    message.isLeaving = true
  }

  private send(chunk: Chunk): void {
    const { bus, delayed, now, post } = this.options
    const writer = new BodyWriter().text(chunk.id).float64(now())
    const messages = chunk.messages.filter((message) => delayed.has(message))
    for (const { id, record } of messages) {
      if (record === undefined) return delayed.load(messages, () => post(() => this.tick()))
      writer.text(id).data(record)
    }
    if (bus.send(chunk.successor, FrameKind.DelayedChunk, writer.written())) chunk.sentAt = now()
  }

  private onResponse(id: string, isTaken: boolean): void {
    const { options: { counters, delayed, journal }, chunk } = this
    if (chunk?.id !== id) return
    if (!isTaken) return this.takeBack(chunk)
    counters.delayed_handed_over_total += chunk.messages.length
    for (const message of chunk.messages) delayed.remove(message)
    journal.deleteRecord(intentKind, chunk.successor)
    this.chunk = this.pack()
  }

  private takeBack({ successor, messages }: Chunk): void {
    const { delayed, journal } = this.options
    for (const message of messages) delayed.giveBack(message)
    journal.deleteRecord(intentKind, successor)
    this.refusers.add(successor)
    this.chunk = undefined
  }

  // --- the successor -----------------------------------------------------------------------------------------------

  /** A sender may have crashed before it got its response. The members that stay will respond in this node's place. */
  async passAcks(receivers: ReadonlyArray<string>): Promise<void> {
    const { log, requests } = this.options
    const own = Array.from(this.acks, ([sender, id]): Ack => [id, sender])
    const acks = [...own, ...this.inherited].filter(([, sender]) => this.isInCluster(sender))
    if (acks.length === 0 || receivers.length === 0) return
    const results = await Promise.all(receivers.map((name) => requests.ask(keepAcks, name, acks)))
    if (results.some((result) => "response" in result)) return
    log.warning(
      "cluster: no member keeps acknowledgements of delayed messages, so senders may repeat them",
      {},
      clusterTrouble
    )
  }

  private inheritAcks(acks: ReadonlyArray<Ack>): Promise<void> {
    const { bus, journal } = this.options
    for (const [id, sender] of this.inherited) {
      if (!this.isInCluster(sender) && this.inherited.delete(id)) journal.deleteRecord(ackKind, `${id} ${sender}`)
    }
    for (const [id, sender] of acks) {
      this.inherited.set(id, sender)
      journal.putRecord(ackKind, `${id} ${sender}`, Buffer.from(id))
      if (sender === bus.self.name) this.onResponse(id, true)
      else this.respond(sender, id, true)
    }
    return new Promise((resolve) => whenCommitted(journal, journal.barrier(), resolve))
  }

  private respond(sender: string, id: string, isTaken: boolean): void {
    this.options.bus.send(sender, FrameKind.DelayedAck, new BodyWriter().text(id).uint8(Number(isTaken)).written())
  }

  private onChunk(sender: string, reader: BodyReader): void {
    const { isMember, journal, post } = this.options
    const id = reader.text()
    if (this.acks.get(sender) !== id) {
      if (!isMember() || !journal.admission.takesReserveWrites) this.refusals.set(sender, id)
      if (this.refusals.get(sender) === id) return this.respond(sender, id, false)
      this.unpack(sender, reader)
      this.acks.set(sender, id)
      journal.putRecord(ackKind, sender, Buffer.from(id))
    }
    whenCommitted(journal, journal.barrier(), () => post(() => this.respond(sender, id, true)))
  }

  private unpack(sender: string, reader: BodyReader): void {
    const { delayed, now, topics } = this.options
    const sentAt = reader.float64()
    const shift = this.shifts.get(sender) ?? now() - sentAt
    this.shifts.set(sender, shift)
    const { chunk } = this
    while (!reader.atEnd) {
      const id = reader.text()
      // A sent message has come back. It replaces the old copy, which the successor's late response would delete.
      const sent = chunk?.messages.find((one) => one.id === id)
      if (sent !== undefined) delayed.remove(sent)
      delayed.inherit(id, decodeDelayed(reader.data(), topics, shift))
    }
    if (chunk === undefined) return
    chunk.messages = chunk.messages.filter((message) => delayed.has(message))
    this.storeIntent(chunk)
  }
}
