// Reads a page of deliveries that contains unreadable rows, by reading smaller and smaller parts of it.
// Invariant: the result is the page without these rows. If the store cannot even read its keys, the whole read fails
// and no row is skipped.
import { Effect } from "effect"
import { type DeliveryPage, hasMore, mayPass, pageOf, type StoreFailure } from "./Engine.ts"

type OnSkipped = (sequence: number, failure: StoreFailure) => void

/** Reads the deliveries of one session. */
export interface DeliveryReads {
  readonly read: (after: number, limit: number) => Effect.Effect<DeliveryPage, StoreFailure>
  /** Reads only the key. 0 = there is no next delivery. */
  readonly next: (after: number) => Effect.Effect<number, StoreFailure>
}

/** One unreadable row in a page of 256 costs about 16 reads. */
export const readAround = (
  from: DeliveryReads,
  after: number,
  limit: number,
  onSkipped: OnSkipped
): Effect.Effect<DeliveryPage, StoreFailure> =>
  Effect.catch(from.read(after, limit), (failure) => {
    if (mayPass(failure)) return Effect.fail(failure)
    if (limit > 1) return inHalves(from, after, limit, onSkipped)
    return Effect.catch(from.read(after, 1), (again) =>
      Effect.flatMap(from.next(after), (sequence) => {
        if (sequence === 0 || mayPass(again)) return Effect.fail(again)
        onSkipped(sequence, again)
        return readAround(from, sequence, limit, onSkipped)
      }))
  })

const inHalves = (
  from: DeliveryReads,
  after: number,
  limit: number,
  onSkipped: OnSkipped
): Effect.Effect<DeliveryPage, StoreFailure> => {
  const half = limit >> 1
  return Effect.flatMap(readAround(from, after, half, onSkipped), (first) => {
    const last = first[first.length - 1]
    // The first half has the last delivery, or has reached the size limit of a page.
    if (last === undefined || !hasMore(first, half) || first.length < half) return Effect.succeed(first)
    return Effect.map(
      readAround(from, last.sequence, limit - half, onSkipped),
      (rest) => pageOf([...first, ...rest], hasMore(rest, limit - half))
    )
  })
}
