// The parts of the broker that sessions use. The app makes this record once; a zone with settings of its own gets a
// copy. A module that needs only two of the parts takes `Pick<SessionServices, …>`. connection/ConnectionServices.ts
// adds the parts that only connections use.
import type { Leaks } from "../../access/leaks/Leaks.ts"
import type { Removals } from "../../access/removal/Removals.ts"
import type { InForce } from "../../access/rules/Authorization.ts"
import type { Subject } from "../../access/rules/Rule.ts"
import type { Tenants } from "../../access/tenants/Tenants.ts"
import type { UserDeletions } from "../../access/users/UserDeletions.ts"
import type { Scheduler } from "../../base/otp/Scheduler.ts"
import type { Timed, TimerWheel } from "../../base/otp/TimerWheel.ts"
import type { Settings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import type { Ledger } from "../../metrics/ledger/Ledger.ts"
import type { Observers } from "../../metrics/Observers.ts"
import type { SubscriptionRequest } from "../../mqtt/Packet.ts"
import type { TopicTable } from "../../mqtt/TopicTable.ts"
import type { Journal } from "../../store/Journal.ts"
import type { SpaceBudget } from "../../store/SpaceBudget.ts"
import type { StoreReads } from "../../store/StoreReads.ts"
import type { Publish } from "../publish/publish.ts"
import type { Retainer } from "../retain/Retainer.ts"
import type { Router } from "../router/Router.ts"
import type { Streams } from "../stream/Streams.ts"
import type { DigestBudget } from "./DigestBudget.ts"
import type { GiveUpServices } from "./giveUp.ts"
import type { Groups } from "./groups/Groups.ts"
import type { Jobs } from "./groups/Jobs.ts"
import type { Objection, Reconciler } from "./move/RemoteSessions.ts"
import type { QueuedMemory } from "./outgoing/QueuedMemory.ts"
import type { DropCounts, ZoneDrops } from "./outgoing/ZoneDrops.ts"
import type { PendingEnds } from "./PendingEnds.ts"
import type { NodeLimits, SessionTallies } from "./SessionTallies.ts"

export interface SessionServices {
  /** The zone whose limits are in `settings`; "" means the limits of the node. */
  readonly zone: string
  /** `Sessions.changeSettings` keeps them current for the node and all sessions. A connection keeps its first ones. */
  settings: Settings
  readonly rules: InForce
  readonly tenants: Tenants
  readonly removals: Removals
  readonly deletions: UserDeletions
  readonly leaks: Leaks
  /** False if anonymous clients keep the user names that they claim, because nothing on this node checks names. */
  readonly checksUserNames: () => boolean
  /** Says whether a client that was a superuser at its CONNECT would be one now. */
  readonly isStillSuperuser: (subject: Subject) => boolean
  readonly clientHooks: { readonly subscribing: SubscribingHook | null }
  readonly scheduler: Scheduler
  readonly wheel: TimerWheel<Timed>
  readonly topics: TopicTable
  /** Takes every message that is published. */
  readonly publish: Publish
  readonly router: Router
  /** The messages that wait for shared groups. `jobs` is null while `shared.groups` is empty. */
  readonly groups: Groups & { readonly jobs: Jobs | null }
  readonly retainer: Retainer
  readonly streams: Streams
  /** Takes the changes of durable state. */
  readonly journal: Journal
  /** Reads durable state back. */
  readonly reads: StoreReads
  readonly budget: SpaceBudget
  readonly counters: Counters
  readonly observers: Observers
  readonly ledger: Ledger
  readonly nodeLimits: NodeLimits
  readonly tallies: SessionTallies
  /** Counts the bytes of all messages that wait in sessions. */
  readonly memory: QueuedMemory
  readonly log: EventLog
  /** The cluster puts its part here before the broker listens. */
  readonly cluster: {
    reconciler: Reconciler | null
    /** Returns the mark with which the refused claim of a user is repeated once, or undefined if the refusal holds. */
    secondMark?: (mark: string, objection: Objection) => string | undefined
  }
  readonly deadLetters: GiveUpServices["deadLetters"]
  readonly pendingEnds: PendingEnds
  readonly digestBudget: DigestBudget
  /** When this broker started, by its clock. */
  readonly startedAt: number
  /** Counts the messages that the sessions of bridges have dropped. */
  readonly zoneDrops: ZoneDrops
  /** The part of `zoneDrops` for this zone. Undefined in a zone of clients. */
  readonly drops: DropCounts | undefined
}

/** The limits of the queue of a session or a shared group, which are those of its zone. */
export const queueLimitsOf = ({ services: { memory, settings } }: { readonly services: SessionServices }) => ({
  capacity: settings.queue.capacity,
  maxBytes: settings.queue.maxBytes,
  memoryLimit: memory.limit
})

/**
 * Asks the plugins about subscriptions. `done` gets the positions of those that are refused, now or later.
 * `isUndecided`: one of them is refused only because a plugin had no result.
 */
export type SubscribingHook = (
  client: Subject,
  subscriptions: ReadonlyArray<Pick<SubscriptionRequest, "denied" | "qos" | "topicFilter">>,
  done: (refused: ReadonlySet<number>, isUndecided: boolean) => void
) => void
