// A session as its parts see it: subscriptions, access checks, shared groups and moves. They cannot import Session.ts,
// which imports them. Each part extends this interface with the members that only it needs.
import type { Subscriber } from "../router/Route.ts"
import type { ClientConnection, SessionCommand } from "./ClientConnection.ts"
import type { DurableState } from "./DurableState.ts"
import type { Inbox } from "./Inbox.ts"
import type { Outgoing } from "./outgoing/Outgoing.ts"
import type { EndedSession } from "./reportDrops.ts"
import type { SessionServices } from "./SessionServices.ts"
import type { Subscriptions } from "./subscriptions/Subscriptions.ts"

export interface SessionView extends EndedSession, Subscriber {
  readonly services: SessionServices
  readonly client: ClientConnection | null
  readonly durable: DurableState | null
  readonly inbox: Inbox
  readonly subscriptions: Subscriptions | null
  readonly outgoing: Outgoing
  readonly lazyOutgoing: Outgoing | null
  /** The number of messages that wait for the client or are in flight. */
  readonly pending: number
  /** False for the sessions of bridges and message rules. */
  readonly isOfClient: boolean
  readonly isLeaving: boolean
  readonly isFinished: boolean
  command(command: SessionCommand): void
  /** Gives its shared groups the messages that its client does not take (groups/GiveBack.ts). */
  giveBack(): void
  wake(): void
}
