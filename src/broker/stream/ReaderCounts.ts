// Counts the subscriptions that read each stream by their owners, whether their clients are connected or not. Plain state.
// Invariant: only sessions that read a stream, and streams that have readers, have an entry.
import type { Owner } from "../../metrics/ledger/Owner.ts"
import { Tally } from "../../metrics/ledger/Tally.ts"
import type { Subscription } from "../router/Subscription.ts"

export interface ReadingSession {
  readonly owner: Owner
  readonly subscriptions?: { readonly ofStreams: ReadonlyMap<string, Subscription> } | null
}

interface Charge {
  readonly owner: Owner
  readonly streams: ReadonlyArray<string>
}

export class ReaderCounts {
  private readonly all: Tally
  private readonly byStream = new Map<string, Tally>()
  private readonly charges = new Map<ReadingSession, Charge>()

  /** `all` is the ledger's tally for all streams together. */
  constructor(all: Tally) {
    this.all = all
  }

  of(stream: string): Tally {
    return this.byStream.get(stream) ?? new Tally()
  }

  /** Call it after each change of the session's subscriptions or owner. */
  settle(session: ReadingSession): void {
    const former = this.charges.size === 0 ? undefined : this.charges.get(session)
    const reading = session.subscriptions?.ofStreams
    if (former !== undefined) {
      this.charges.delete(session)
      this.add(former, -1)
    }
    if (reading === undefined || reading.size === 0) return
    const charge = { owner: session.owner, streams: [...reading.values()].flatMap(({ stream }) => stream?.name ?? []) }
    this.charges.set(session, charge)
    this.add(charge, 1)
  }

  private add({ owner, streams }: Charge, sign: 1 | -1): void {
    this.all.add(owner, sign * streams.length)
    for (const stream of streams) {
      const tally = this.of(stream)
      tally.add(owner, sign)
      if (tally.total === 0) this.byStream.delete(stream)
      else this.byStream.set(stream, tally)
    }
  }
}
