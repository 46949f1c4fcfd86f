// Copies a store that goes on committing, as a series of packed batches. Each step reads a page between two commits, so
// it needs no long transaction, no room on the own disk, and only the memory of that page. The commits in between join
// the series, without the changes of sessions and deliveries that a later page will have.
// Invariant: the batches so far make the store at its present position, as far as the pages have come.
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { nextLimit } from "../eachRecord.ts"
import {
  type Changes,
  type DeliveryPage,
  deliveryPageBytes,
  type GrowingChanges,
  growingChanges,
  hasMore,
  type MessageRow,
  noChanges,
  type PageWanted,
  type StoredSession,
  type StoreFailure
} from "../Engine.ts"
import { isOfReplication, positionRecord } from "./records.ts"
import type { ReplicationLog } from "./ReplicationLog.ts"

const sessionsOfAPage = 256
const deliveriesOfAPage = 2_000

type Step = Effect.Effect<Uint8Array, StoreFailure>

export class Snapshot {
  /** True after the step whose batch has the position. */
  isComplete = false
  private readonly log: Pick<ReplicationLog, "engine" | "highest" | "position">
  /** The sessions up to this one are copied, but its own deliveries only up to `sequence`. */
  private session = 0
  private sequence = Infinity
  private step: () => Step = () => this.copySessions()

  constructor(log: Snapshot["log"]) {
    this.log = log
  }

  /** Returns the next batch. No commit may run meanwhile. */
  next(): Step {
    return this.step()
  }

  /** Returns the batch for a commit that was made after the last step. */
  follow(changes: Changes, now: number): Uint8Array {
    const hasSession = ({ session }: { readonly session: number }) => session <= this.session
    const hasDelivery = ({ sequence, session }: { readonly session: number; readonly sequence: number }) =>
      session < this.session || (session === this.session && sequence <= this.sequence)
    const deliveries = changes.deliveries.filter(hasDelivery)
    const needed = new Set(deliveries.map(({ message }) => message))
    return this.log.engine.packed.pack({
      ...changes,
      sessions: changes.sessions.filter(hasSession),
      subscriptions: changes.subscriptions.filter(hasSession),
      awaitingPubrel: changes.awaitingPubrel.filter(hasSession),
      messages: changes.messages.filter(({ message }) => needed.has(message)),
      deliveries,
      deliveryStates: changes.deliveryStates.filter(hasDelivery),
      deliveriesDone: changes.deliveriesDone.filter(hasDelivery)
    }, now)
  }

  private pack(changes: Partial<Changes>, sharesMessages = false): Uint8Array {
    const { engine, highest } = this.log
    return engine.packed.pack({ ...noChanges, ...changes }, highest.committedAt, { highest, sharesMessages })
  }

  private readonly copySessions = Effect.fnUntraced({ self: this }, function* (this: Snapshot) {
    const { engine } = this.log
    const isInQueue = this.sequence !== Infinity
    const sessions = isInQueue ? [] : yield* engine.readSessions(this.session, sessionsOfAPage)
    if (!isInQueue && sessions.length === 0) {
      this.session = Infinity
      this.step = () => this.copyRetained("", 1)
      return this.pack({})
    }
    const wanted = isInQueue
      ? [{ session: this.session, after: this.sequence, limit: deliveriesOfAPage }]
      : sessions.flatMap(({ pending, row: { session } }) =>
        pending === 0 ? [] : { session, after: 0, limit: deliveriesOfAPage }
      )
    const pages = yield* this.readPages(wanted)
    const changes = growingChanges()
    const messages = new Map<number, MessageRow>()
    const addPage = (page: DeliveryPage) => {
      for (const delivery of page) {
        changes.deliveries.push(delivery)
        messages.set(delivery.message, delivery.stored)
      }
      this.sequence = hasMore(page, deliveriesOfAPage) ? page.at(-1)?.sequence ?? Infinity : Infinity
    }
    if (isInQueue) pages.forEach(addPage)
    let used = 0
    for (const stored of sessions) {
      const page = stored.pending === 0 ? [] : pages[used++]
      if (page === undefined || this.sequence !== Infinity) break
      addSession(changes, stored)
      this.session = stored.row.session
      addPage(page)
    }
    return this.pack({ ...changes, messages: [...messages.values()] }, pages.some(({ hasShared }) => hasShared))
  })

  private readPages(wanted: ReadonlyArray<PageWanted>): Effect.Effect<ReadonlyArray<DeliveryPage>, StoreFailure> {
    const [{ engine }, [first]] = [this.log, wanted]
    if (first === undefined) return Effect.succeed([])
    return engine.readPages?.(wanted) ??
      Effect.map(engine.readDeliveries(first.session, first.after, first.limit), (page) => [page])
  }

  private copyRetained(after: string, limit: number): Step {
    return Effect.flatMap(this.log.engine.readRetained(after, limit), (retained) => {
      const last = retained.at(-1)
      // A kind that appears later has only records that `follow` has passed on.
      if (last === undefined) return Effect.flatMap(this.log.engine.recordKinds, (kinds) => this.copyKinds(kinds))
      const bytes = sumOf(retained, ({ message }) => message.packet.length)
      this.step = () => this.copyRetained(last.topic, nextLimit(limit, bytes, deliveryPageBytes))
      return Effect.succeed(this.pack({ retained }))
    })
  }

  private copyKinds(kinds: ReadonlyArray<string>, after = "", limit = 1): Step {
    const [kind, ...others] = kinds.filter((one) => !isOfReplication(one))
    if (kind === undefined) {
      this.isComplete = true
      return Effect.succeed(this.pack({ records: [positionRecord(this.log.position, this.log.highest.committedAt)] }))
    }
    return Effect.flatMap(this.log.engine.readRecords(kind, after, limit), (records) => {
      const last = records.at(-1)
      if (last === undefined) return this.copyKinds(others)
      const bytes = sumOf(records, ({ value }) => value.length)
      this.step = () => this.copyKinds(kinds, last.key, nextLimit(limit, bytes, deliveryPageBytes))
      return Effect.succeed(this.pack({ records }))
    })
  }
}

const addSession = (changes: GrowingChanges, { awaitingPubrel, row, subscriptions }: StoredSession): void => {
  changes.sessions.push(row)
  for (const subscription of subscriptions) changes.subscriptions.push(subscription)
  for (const awaited of awaitingPubrel) changes.awaitingPubrel.push({ ...awaited, session: row.session })
}
