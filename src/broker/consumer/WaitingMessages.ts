// Reports the number, size and age of the messages that wait in the session of a bridge or a message rule. Messages
// that are only on disk count too. The age of the oldest of them has to be read from the store. That happens only on
// request, and at most once in several seconds.
import { Effect } from "effect"
import type { Session } from "../session/Session.ts"

export interface Waiting {
  /** Messages that wait, or that were sent and are not acknowledged. */
  readonly queuedMessages: number
  readonly queuedBytes: number
  /** The age of the oldest of them. Undefined: there is none, or it is not known. */
  readonly oldestMillis: number | undefined
}

/** The store is not read again within this time, in ms. */
const goodForMillis = 5_000
/** After this time in ms, the oldest message has probably been sent, so its age no longer counts. */
const knownForMillis = 120_000

export const queuedBytesOf = (session: Session): number => {
  const { outgoing } = session.details
  return (outgoing?.queue.bytes ?? 0) + (outgoing?.inflight.bytes ?? 0) + onDisk(session).bytes
}

/** Waits for calls of `WaitingMessages.read`, but only for a second if the store is silent. */
export const awaitReads = (reads: ReadonlyArray<Effect.Effect<void>>): Effect.Effect<void> =>
  Effect.all(reads, { concurrency: "unbounded", discard: true }).pipe(Effect.timeoutOption(1_000), Effect.asVoid)

export class WaitingMessages {
  private session: Session | undefined
  /** When the oldest message in the store was received. */
  private storedSince: number | undefined
  private askedAt = 0
  private isReading = false
  private readonly readers = new Set<() => void>()

  /** Completes when `look` knows the age of the oldest message. */
  read(session: Session | undefined): Effect.Effect<void> {
    return Effect.callback((resume) => {
      this.request(session)
      const done = () => resume(Effect.void)
      if (!this.isReading) return done()
      this.readers.add(done)
      return Effect.sync(() => this.readers.delete(done))
    })
  }

  /** The first call does not know the age of messages on disk. It asks the store, so a later call knows it. */
  look(session: Session | undefined): Waiting {
    this.request(session)
    if (session === undefined) return { queuedMessages: 0, queuedBytes: 0, oldestMillis: undefined }
    return {
      queuedMessages: session.pending,
      queuedBytes: queuedBytesOf(session),
      oldestMillis: this.oldestOf(session)
    }
  }

  private oldestOf(session: Session): number | undefined {
    const { details: { outgoing }, services: { scheduler: { now } } } = session
    let oldest = outgoing?.queue.peek()?.message.receivedAt ?? Infinity
    for (const { message } of outgoing?.inflight.unordered() ?? []) {
      if (message !== null) oldest = Math.min(oldest, message.receivedAt)
    }
    if (onDisk(session).messages > 0) {
      if (this.storedSince === undefined || now - this.askedAt > knownForMillis) return undefined
      oldest = Math.min(oldest, this.storedSince)
    }
    return oldest === Infinity ? undefined : Math.max(0, now - oldest)
  }

  private request(session: Session | undefined): void {
    if (session === undefined || session.durable === null || onDisk(session).messages === 0) return
    const { reads, scheduler } = session.services
    const now = scheduler.refresh()
    if (this.session === session && (this.isReading || now - this.askedAt < goodForMillis)) return
    if (this.session !== session) this.storedSince = undefined
    this.session = session
    this.askedAt = now
    this.isReading = true
    reads.request({
      session: session.durable.number,
      after: 0,
      limit: 1,
      reply: (rows) => {
        if (this.session === session) this.take(rows[0]?.stored.receivedAt)
      }
    })
  }

  private take(storedSince: number | undefined): void {
    this.storedSince = storedSince
    this.isReading = false
    for (const done of this.readers) done()
    this.readers.clear()
  }
}

const onDisk = ({ details: { outgoing, stored }, durable }: Session) =>
  outgoing?.onDisk ?? { messages: stored, bytes: stored === 0 ? 0 : durable?.storedBytes ?? 0 }
