// CONNACK, SUBACK and UNSUBACK of a durable session wait here until the store has committed the changes that they
// confirm. A SUBACK also waits for the other nodes. Plain state of one Session. Acks leave in the order in which they
// came. While the store accepts no changes, they leave as refusals.
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import type { Journal, Waiter } from "../../store/Journal.ts"
import type { Subscription } from "../router/Subscription.ts"
import { AdministratorRequest, type ConnectionEvent, type Requester, type SessionCommand } from "./ClientConnection.ts"

export interface HeldAck {
  readonly connection: Requester
  readonly event: ConnectionEvent
  /** The client gets the retained messages of these subscriptions after the ack. */
  readonly replays: ReadonlyArray<Subscription>
  /**
   * A refused CONNACK means that the connection never had its session. This command ends a session that was made for
   * this connection.
   */
  readonly undo?: Extract<SessionCommand, { readonly _tag: "Detach" }>
  /** True until the other nodes have the routes of the subscriptions. */
  awaitsRoutes?: boolean
}

export const noReplays: HeldAck["replays"] = []

export class HeldAcks {
  private readonly journal: Journal
  private readonly owner: Waiter
  private held: Array<{ readonly ack: HeldAck; readonly batch: number }> = []

  constructor(journal: Journal, owner: Waiter) {
    this.journal = journal
    this.owner = owner
  }

  get size(): number {
    return this.held.length
  }

  hold(ack: HeldAck, batch: number): void {
    this.held.push({ ack, batch })
    if (ack.awaitsRoutes === true && batch <= this.journal.committed) return
    // If the store accepts no changes, the next turn refuses the ack.
    if (this.journal.failing === null) this.journal.wait(this.owner)
    else this.owner.wake()
  }

  takeCommitted(): ReadonlyArray<HeldAck> {
    const { committed, failing } = this.journal
    const ready: Array<HeldAck> = []
    const left: typeof this.held = []
    for (const one of this.held) {
      if (left.length === 0 && one.batch <= committed && one.ack.awaitsRoutes !== true) ready.push(one.ack)
      else if (failing === null || one.batch <= committed) left.push(one)
      else ready.push(refused(one.ack))
    }
    this.held = left
    if (left.some(({ batch }) => batch > committed)) this.journal.wait(this.owner)
    return ready
  }
}

const refused = ({ event, connection }: HeldAck): HeldAck => {
  const why = { reasonCode: ReasonCode.QuotaExceeded, reason: "the store takes no changes" }
  if (event._tag !== "Attached" || connection instanceof AdministratorRequest) {
    return { connection, replays: [], event: { _tag: "Close", ...why } }
  }
  const expiryMillis = event.sessionPresent ? undefined : 0
  const undo = { _tag: "Detach", connection, publishWill: false, expiryMillis } as const
  return { connection, replays: [], event: { _tag: "Refused", ...why }, undo }
}
