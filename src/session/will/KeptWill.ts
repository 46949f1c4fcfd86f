// Keeps the will of a client in the store in case the broker crashes. Only sessions that end with their connection need
// this. The will is stored as the row of a session without other data. So a starting broker handles it like any other
// session that has lost its client. The client does not wait for the store. A CONNECT adds one row to the next batch,
// which follows within 100 ms.
// Invariant: the row is deleted with the session.
import type { Owner } from "../../ledger/Owner.ts"
import type { Journal } from "../../store/Journal.ts"
import type { LastWill } from "./LastWill.ts"
import { userColumns } from "../DurableState.ts"
import type { SessionServices } from "../SessionServices.ts"

export class KeptWill {
  private readonly journal: Journal
  private readonly session: number
  /** The batch that has the row. */
  private readonly batch: number

  private constructor(journal: Journal) {
    this.journal = journal
    this.session = journal.nextSession()
    this.batch = journal.batch
  }

  /** Returns null if there is no will or no store. */
  static of(
    { journal, zone }: Pick<SessionServices, "journal" | "zone">,
    { clientId, owner, userName }: {
      readonly clientId: string
      readonly owner: Owner
      readonly userName: string | null | undefined
    },
    lastWill: LastWill | null
  ): KeptWill | null {
    const will = journal.enabled ? lastWill?.row(clientId) ?? null : null
    if (will === null) return null
    const kept = new KeptWill(journal)
    const ends = { expiresAt: Infinity, expiryMillis: 0, connected: true }
    journal.sessionLazily({
      session: kept.session,
      clientId,
      will,
      zone,
      token: lastWill?.origin.token ?? 0,
      ...ends,
      ...userColumns({ owner, userName })
    })
    return kept
  }

  forget(): void {
    this.journal.sessionLeft(this.session, this.batch)
  }
}
