// Requests of sessions to read stored deliveries. Plain code asks, and the reader's fiber responds. Each session has at
// most one request here. Every request gets a response. A failed page is read again with exponential back-off, and does
// not block others. An unreadable delivery is skipped and logged, so no session waits for ever.
import { Effect } from "effect"
import { backoffMillis } from "../base/std/backoff.ts"
import {
  type DeliveryPage,
  type Engine,
  hasMore,
  mayPass,
  pageOf,
  type PageWanted,
  type StoreFailure
} from "./Engine.ts"
import { caught } from "./StoreWriter.ts"

export interface DeliveriesWanted extends PageWanted {
  /** Plain code that only passes the rows to an actor and wakes it. */
  readonly reply: (page: DeliveryPage) => void
}

interface Asked {
  readonly wanted: DeliveriesWanted
  /** Number of failed attempts in a row. */
  failures: number
}

export class StoreReads {
  /** All pending requests, oldest first. */
  private readonly open = new Set<Asked>()
  /** Pending requests that no fiber of the reader has taken yet. */
  private ready = new Set<Asked>()
  private readonly backingOff = new Set<Asked>()
  private idle: Array<() => void> = []

  request(wanted: DeliveriesWanted): void {
    const asked = { wanted, failures: 0 }
    this.open.add(asked)
    this.offer(asked)
  }

  /** After a crash of the reader, all pending requests start again. */
  begin(): void {
    this.idle = []
    this.backingOff.clear()
    this.ready = new Set(this.open)
  }

  /** Waits for a request and takes the oldest. */
  readonly take: Effect.Effect<Asked> = Effect.callback<Asked>((resume) => {
    const give = () => {
      for (const asked of this.ready) {
        this.ready.delete(asked)
        return resume(Effect.succeed(asked))
      }
      this.idle.push(give)
    }
    give()
    return Effect.sync(() => this.idle = this.idle.filter((one) => one !== give))
    // First lets other actors of this turn add their requests.
  }).pipe(Effect.tap(Effect.yieldNow))

  /** Takes up to `most` further requests that have not failed. */
  takeMore(most: number): ReadonlyArray<Asked> {
    const more: Array<Asked> = []
    for (const asked of this.ready) {
      if (more.length === most || asked.failures > 0) break
      this.ready.delete(asked)
      more.push(asked)
    }
    return more
  }

  /** Offers a failed request again after this time, unless `retryNow` comes first. */
  backOff(asked: Asked, millis: number): Effect.Effect<void> {
    this.backingOff.add(asked)
    return Effect.andThen(Effect.sleep(millis), Effect.sync(() => this.retry(asked)))
  }

  /** Call this when the store is back. The move of a session could time out during the rest of a back-off. */
  retryNow(): void {
    for (const asked of Array.from(this.backingOff)) this.retry(asked)
  }

  private retry(asked: Asked): void {
    if (this.backingOff.delete(asked)) this.offer(asked)
  }

  private offer(asked: Asked): void {
    if (!this.open.has(asked)) return
    this.ready.add(asked)
    this.idle.shift()?.()
  }

  complete(asked: Asked, page: DeliveryPage): void {
    if (this.open.delete(asked)) asked.wanted.reply(page)
  }
}

export interface ReadingOptions {
  /** The back-off after a first failure. It doubles with each further one, up to half a minute. */
  readonly retryMillis: number
  readonly onFailure: (failure: StoreFailure, wanted: DeliveriesWanted) => void
  /** Called when a delivery cannot be read. Its session continues without it. */
  readonly onSkipped: (session: number, sequence: number, failure: StoreFailure) => void
}

const readsAtATime = 4
/** If many sessions wait, one read serves up to this number of them. */
const sessionsInARead = 128
const maxBackoffMillis = 30_000
/** After this number of lasting failures a page is read row by row. */
const failuresOfARow = 3

/** Never ends. */
export const reading = Effect.fnUntraced(function* (reads: StoreReads, engine: Engine, options: ReadingOptions) {
  const { onFailure, onSkipped, retryMillis } = options
  const page = ({ failures, wanted }: Asked) =>
    failures < failuresOfARow ? readPage(engine, wanted) : readAround(engine, wanted, onSkipped)
  const again = (asked: Asked, failure: StoreFailure) => {
    onFailure(failure, asked.wanted)
    asked.failures = mayPass(failure) ? Math.min(asked.failures + 1, failuresOfARow - 1) : asked.failures + 1
    const backoff = backoffMillis(retryMillis, maxBackoffMillis, asked.failures - 1)
    return Effect.forkChild(reads.backOff(asked, backoff))
  }
  const readAlone = (asked: Asked) =>
    Effect.matchEffect(page(asked), {
      onSuccess: (rows) => Effect.sync(() => reads.complete(asked, rows)),
      onFailure: (failure) => Effect.asVoid(again(asked, failure))
    })
  const readPages = engine.readPages?.bind(engine)
  const readTogether = (group: ReadonlyArray<Asked>): Effect.Effect<void> => {
    const eachAlone = Effect.forEach(group, readAlone, { discard: true })
    if (readPages === undefined || group.length <= 1) return eachAlone
    const wanted = group.map(({ wanted: { after, limit, session } }) => ({ session, after, limit }))
    return Effect.matchEffect(caught("reader", () => readPages(wanted)), {
      onSuccess: (pages) => {
        for (const [index, asked] of group.entries()) {
          const page = pages[index]
          if (page === undefined) return readTogether(group.slice(index))
          reads.complete(asked, page)
        }
        return Effect.void
      },
      // A lasting failure may belong to one of the sessions, and must not count against the others.
      onFailure: (failure) =>
        mayPass(failure) ? Effect.forEach(group, (asked) => again(asked, failure), { discard: true }) : eachAlone
    })
  }
  const worker = Effect.forever(
    Effect.flatMap(
      reads.take,
      (asked) =>
        asked.failures > 0 || readPages === undefined
          ? readAlone(asked)
          : readTogether([asked, ...reads.takeMore(sessionsInARead - 1)])
    )
  )
  reads.begin()
  yield* Effect.all(Array.from({ length: readsAtATime }, () => worker), { concurrency: "unbounded", discard: true })
  return yield* Effect.never
})

const readPage = (engine: Engine, { after, limit, session }: PageWanted) =>
  caught("reader", () => engine.readDeliveries(session, after, limit))

/**
 * Reads a page without its unreadable rows, by bisection. If the store cannot even read their keys, the whole read
 * fails and no row is skipped. One unreadable row in a page of 256 costs about 16 reads.
 */
const readAround = Effect.fnUntraced(function* (
  engine: Engine,
  wanted: PageWanted,
  onSkipped: ReadingOptions["onSkipped"]
): Effect.fn.Return<DeliveryPage, StoreFailure> {
  const { after, limit, session } = wanted
  const page = yield* Effect.catchIf(readPage(engine, wanted), (failure) => !mayPass(failure), () => Effect.undefined)
  if (page !== undefined) return page
  if (limit <= 1) {
    const again = yield* Effect.result(readPage(engine, { session, after, limit: 1 }))
    if (again._tag === "Success") return again.success
    const sequence = yield* caught("reader", () => engine.nextDelivery(session, after))
    if (sequence === 0 || mayPass(again.failure)) return yield* Effect.fail(again.failure)
    onSkipped(session, sequence, again.failure)
    return yield* readAround(engine, { session, after: sequence, limit }, onSkipped)
  }
  const half = limit >> 1
  const first = yield* readAround(engine, { session, after, limit: half }, onSkipped)
  const last = first.at(-1)
  // The first half has the last delivery, or has reached the size limit of a page.
  if (last === undefined || !hasMore(first, half) || first.length < half) return first
  const rest = yield* readAround(engine, { session, after: last.sequence, limit: limit - half }, onSkipped)
  return pageOf([...first, ...rest], hasMore(rest, limit - half))
})
