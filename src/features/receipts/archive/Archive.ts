// The parts of receipts that are only on disk: the finished receivers of a large receipt, and the message for a resend.
// The receivers are spread over records by a hash of their shown names, so one read finds a receiver. The values are JSON.
// Invariant: a receiver in the list of its receipt supersedes a row with the same name here.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { fnv1a } from "../../../base/std/hash.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import type { Message } from "../../../mqtt/Message.ts"
import type { StoredContent } from "../../../store/Engine.ts"
import { contentOf } from "../../../store/storedMessage.ts"
import { receiptArchiveKind } from "../../../store/StoredState.ts"
import { awaitBatch } from "../../../store/whenCommitted.ts"
import type { Outcome } from "../api.ts"
import type { Archived, Receipt } from "../Receipt.ts"
import { type Change, outcomeOf, Receiver } from "../Receiver.ts"

/** The time counts from the publishing, so it stays right when the receipt moves to a node with another clock. */
type Row = readonly [name: string, state: Change, afterMillis: number, reasonCode: number]

/** The packet is in base64. A lifetime of 0 means that the message does not expire. */
export type Command = readonly [packet: string, shape: number, publisher: string, lifetimeMillis: number]

/** The number of a bucket, or the message. */
type Part = number | "message"

/** All records of a receipt, on their way to another node. */
export type ArchiveRecords = ReadonlyArray<readonly [Part, string]>

export const receiversPerBucket = 256

export const bucketOf = ({ buckets }: Archived, shownName: string): number => (fnv1a(shownName) >>> 0) % buckets

/** The store finds the first key after a text. No other key lies between the key and this beginning of it. */
const prefixOf = ({ id }: Receipt, part: Part): string => `${id} ${part} `
const keyOf = (receipt: Receipt, part: Part): string => `${prefixOf(receipt, part)}.`

const partsOf = ({ archived, commandBytes }: Receipt): ReadonlyArray<Part> => [
  ...Array(archived?.buckets ?? 0).keys(),
  ...commandBytes > 0 ? ["message" as const] : []
]

const receiversIn = ({ publishedAt }: Receipt, bucket: string): Array<Receiver> =>
  (JSON.parse(bucket) as ReadonlyArray<Row>).map(([name, state, afterMillis, reasonCode]) => {
    const receiver = new Receiver(name)
    receiver.apply(0, state)
    receiver.at = publishedAt + afterMillis
    receiver.reasonCode = reasonCode
    return receiver
  })

/** The message is as new: its expiry begins again. */
export const contentOfCommand = ([packet, shape, publisher, lifetime]: Command, now: number): StoredContent => ({
  packet: Buffer.from(packet, "base64"),
  shape,
  publisher,
  receivedAt: now,
  expiresAt: lifetime === 0 ? 0 : now + lifetime
})

/** Its promises are rejected if the store fails. */
export class Archive {
  private readonly node: Parts<"engine" | "journal">
  /** The records of a node without a store. */
  private readonly inMemory = new Map<string, string>()

  constructor(node: Parts<"engine" | "journal">) {
    this.node = node
  }

  // --- receivers -----------------------------------------------------------------------------------------------------

  /** Returns undefined if the store has lost the record. */
  async bucket(receipt: Receipt, number: number): Promise<Array<Receiver> | undefined> {
    const text = await this.get(receipt, number)
    return text === undefined ? undefined : receiversIn(receipt, text)
  }

  /** Returns the size of the record. */
  putBucket(receipt: Receipt, number: number, receivers: Iterable<Receiver>): number {
    const rowOf = ({ at, name, reasonCode, state }: Receiver): Row => {
      return [name, state, Math.round(at - receipt.publishedAt), reasonCode]
    }
    return this.put(receipt, number, JSON.stringify(Array.from(receivers, rowOf)))
  }

  /** The receivers with this shown name. Undefined: the archive cannot tell. */
  async named(receipt: Receipt, shownName: string): Promise<ReadonlyArray<Receiver> | undefined> {
    const { archived } = receipt
    if (archived === undefined) return []
    const text = archived.buckets === 0 ? undefined : await this.get(receipt, bucketOf(archived, shownName))
    const found = text === undefined ? [] : receiversIn(receipt, text).filter((one) => one.shownName === shownName)
    return found.length > 0 || (text !== undefined && !archived.isPartial) ? found : undefined
  }

  /** Yields the archived receivers, one record at a time. */
  async *buckets(receipt: Receipt): AsyncIterable<ReadonlyArray<Receiver>> {
    for (let number = 0; number < (receipt.archived?.buckets ?? 0); number++) {
      yield await this.bucket(receipt, number) ?? []
    }
  }

  /** Returns the list of a receipt, and those of its archived receivers whose outcome is wanted. */
  async withListed(receipt: Receipt, wanted: Outcome | undefined): Promise<ReadonlyArray<Receiver>> {
    // A receiver of the list may leave for the archive during the reads.
    const all = [...receipt.receivers]
    const isWanted = (state: string) => wanted === undefined || outcomeOf(state) === wanted
    if (![...receipt.archived?.counts ?? []].some(([state, count]) => count > 0 && isWanted(state))) return all
    const listed = new Set(all.map(({ name }) => name))
    for await (const bucket of this.buckets(receipt)) {
      all.push(...bucket.filter(({ name, state }) => isWanted(state) && !listed.has(name)))
    }
    return all
  }

  // --- the message ---------------------------------------------------------------------------------------------------

  putCommand(receipt: Receipt, message: Message): void {
    const { expiresAt, packet, publisher, receivedAt, shape } = contentOf(message)
    const lifetime = expiresAt === 0 ? 0 : Math.max(1, expiresAt - receivedAt)
    const command: Command = [Buffer.from(packet).toString("base64"), shape, publisher, lifetime]
    receipt.commandBytes = this.put(receipt, "message", JSON.stringify(command))
  }

  async command(receipt: Receipt): Promise<Command | undefined> {
    await this.committed()
    const text = receipt.commandBytes === 0 ? undefined : await this.get(receipt, "message")
    return text === undefined ? undefined : JSON.parse(text)
  }

  removeCommand(receipt: Receipt): void {
    this.delete(receipt, "message")
    receipt.commandBytes = 0
  }

  // --- whole receipts ------------------------------------------------------------------------------------------------

  /** Call `committed` first. */
  async records(receipt: Receipt): Promise<ArchiveRecords> {
    const found: Array<readonly [Part, string]> = []
    for (const part of partsOf(receipt)) {
      const text = await this.get(receipt, part)
      if (text !== undefined) found.push([part, text])
    }
    return found
  }

  putRecords(receipt: Receipt, records: ArchiveRecords): void {
    for (const [part, text] of records) this.put(receipt, part, text)
  }

  remove(receipt: Receipt): void {
    if (receipt.archived === undefined && receipt.commandBytes === 0) return
    for (const part of partsOf(receipt)) this.delete(receipt, part)
  }

  /** A read shows only what is committed. */
  committed(): Promise<void> {
    const { journal } = this.node
    return Effect.runPromise(awaitBatch(journal, journal.barrier()))
  }

  // --- records -------------------------------------------------------------------------------------------------------

  private async get(receipt: Receipt, part: Part): Promise<string | undefined> {
    const [{ engine, journal }, key] = [this.node, keyOf(receipt, part)]
    if (!journal.enabled || engine === undefined) {
      // Without a read, a loop over many records would hold the event loop.
      await Effect.runPromise(Effect.yieldNow)
      return this.inMemory.get(key)
    }
    const [row] = await Effect.runPromise(engine.readRecords(receiptArchiveKind, prefixOf(receipt, part), 1))
    return row?.key === key ? Buffer.from(row.value).toString() : undefined
  }

  private put(receipt: Receipt, part: Part, text: string): number {
    const [{ journal }, key] = [this.node, keyOf(receipt, part)]
    if (journal.enabled) journal.putRecordLazily(receiptArchiveKind, key, Buffer.from(text))
    else this.inMemory.set(key, text)
    return text.length
  }

  private delete(receipt: Receipt, part: Part): void {
    const key = keyOf(receipt, part)
    if (!this.inMemory.delete(key)) this.node.journal.deleteRecordLazily(receiptArchiveKind, key)
  }
}
