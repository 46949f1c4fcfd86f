// The interface of a durable store. It commits batches of changes, each completely or not at all, and reads them back.
// The memory, SQLite and PostgreSQL engines implement it and pass the same tests. The Journal collects the changes and
// decides when a batch is committed.
// Invariants: an engine never blocks the event loop. A batch is committed before the next one begins. A committed
// change survives everything that the `durability` setting promises.
import type { Effect, Scope } from "effect"
import type { Attempts } from "../mqtt/Attempts.ts"
import type { Loss, LossFeed } from "./Loss.ts"
import type { MessageId } from "./messageId.ts"
import type { Space } from "./Space.ts"

/**
 * A will: its PUBLISH packet in MQTT 5 form, its delay, and when it is due. Infinity = it is not due, because the
 * client is connected.
 */
export interface WillRow {
  readonly packet: Uint8Array
  readonly delaySeconds: number
  readonly dueAt: number
  /**
   * The will's publisher as the access rules know it, and the mount point in the will's topic. Only `session/` reads
   * this text. "" or missing: only the client id counts.
   */
  readonly by?: string
}

/** Times are ms since 1970, so that they continue while the broker is down. Each engine can store Infinity (never). */
export interface SessionRow {
  /** Chosen by the broker and never used again. If a session replaces another one, it gets a new number. */
  readonly session: number
  readonly clientId: string
  /** How long the session lives without a connection, in ms. Infinity = for ever. */
  readonly expiryMillis: number
  /** When the session ends. Infinity while its client is connected, or if the session never expires. */
  readonly expiresAt: number
  /** True while the client is connected. If this is true at a start, the broker has crashed, and the will is due. */
  readonly connected: boolean
  /** Null if there is no will. */
  readonly will: WillRow | null
  /** The zone whose limits apply. "" or missing: the limits of the node. */
  readonly zone?: string
  /** The user name of the client. Null if the client gave none. Missing: not known. */
  readonly userName?: string | null
  /**
   * The token with which the cluster gave the client id to this node. The session with the greater token is the newer
   * one. 0 or missing: there was no cluster.
   */
  readonly token?: number
  /** True if the client has a newer session on another node. This one only keeps messages for that session. */
  readonly outdated?: boolean
  /** The owner of the session (ledger/Owner.ts). "" or missing: nobody. */
  readonly owner?: string
  /** Whether its last client could use the topics of all tenants (session/access/tenantReach.ts). */
  readonly reachesTenants?: boolean
  /** The epoch of its user name at the last login (access/users/UserDeletions.ts). Missing: 0. */
  readonly userEpoch?: number
  /** `Session.expirySetting`. Missing: not known. */
  readonly expirySetting?: number | null
  /** When the client left. Missing if that is `expiresAt - expiryMillis`, or not known. */
  readonly leftAt?: number
  /** Missing: the client may lack the retained values with QoS 0 since it has left. */
  readonly owed?: OwedRow
  /** From this packet identifier on, the client may hold some that the store has lost (outgoing/StaleIdentifiers.ts). */
  readonly staleFrom?: number
  /** Set if the deliveries of this row are dead letters. The user and the owner are then those of their receiver. */
  readonly deadLetters?: DeadLettersRow
}

/** See session/giveUp.ts. */
export interface DeadLettersRow {
  readonly receiver: string
  readonly isGroup?: boolean
  readonly reason: string
  /** When the first of them was given up. */
  readonly at: number
  /** True if another node may have had the same deliveries. */
  readonly isDoubtful?: boolean
}

/** The retained values that the client may lack (session/outgoing/OwedStates.ts). */
export interface OwedRow {
  readonly since?: number
  readonly droppedSince?: number
  /** Topics, with U+0000 between them. */
  readonly deletions?: string
}

export interface SubscriptionRow {
  readonly session: number
  /** As the client wrote it. It identifies the subscription within its session. */
  readonly topicFilter: string
  readonly qos: 0 | 1 | 2
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly retainHandling: 0 | 1 | 2
  /** 0 = none. */
  readonly subscriptionIdentifier: number
  /** For a subscription that reads a stream: its filter and position. Only `session/` reads this text. */
  readonly bookmark?: string
  readonly isAutomatic?: true
  /** The client may lack the retained messages of the subscription up to this QoS. Missing: it has got all. */
  readonly owedQos?: number
}

export interface MessageFields {
  /** Only for a queued message in a cluster. */
  readonly id?: MessageId | undefined
  /** Only for a retained or delayed message (ledger/Owner.ts). */
  readonly owner?: string | undefined
  readonly attempts?: Attempts | undefined
  readonly eventId?: string | undefined
}

/** The bytes of a PUBLISH as in `Message`. All sessions that must get the message share one row. */
export interface MessageRow extends MessageFields {
  /** Chosen by the broker, in ascending order. */
  readonly message: number
  readonly packet: Uint8Array
  /** `Message.shape`, which says how to read the packet. */
  readonly shape: number
  /** The client id. */
  readonly publisher: string
  readonly receivedAt: number
  /** 0 = never. */
  readonly expiresAt: number
}

export type StoredContent = Omit<MessageRow, "message">

export interface RetainedRow {
  readonly topic: string
  readonly message: StoredContent
}

/** The state of a delivery, as in `InflightWindow.ExchangeState`. Queued = no PUBLISH has been sent. */
export const DeliveryState = { Queued: 0, AwaitingPuback: 1, AwaitingPubrec: 2, AwaitingPubcomp: 3 } as const
export type DeliveryState = (typeof DeliveryState)[keyof typeof DeliveryState]

/** One QoS 1 or 2 message that one session must still get. */
export interface DeliveryRow {
  readonly session: number
  /** Ascending within the session. This is the order of delivery. */
  readonly sequence: number
  readonly message: number
  readonly qos: 1 | 2
  readonly retain: boolean
  /**
   * The subscription that matched, and its subscription identifiers. The filter of a shared subscription includes its
   * share name.
   */
  readonly topicFilter: string
  readonly subscriptionIdentifiers: ReadonlyArray<number>
  readonly state: DeliveryState
  /** 0 = none yet. */
  readonly packetIdentifier: number
}

/**
 * Other data that must survive, such as users, rules, bans and positions in the cluster. Only the owner of a record
 * understands its value. `kind` and `key` must not contain U+0000.
 */
export interface RecordRow {
  /** The kind of data, such as "user" or "ban". */
  readonly kind: string
  /** Unique within its kind. */
  readonly key: string
  /** Belongs to the store from now on: nobody may write to it again. */
  readonly value: Uint8Array
}

/** Parts of a batch may change the same row. They are applied in the order of the fields here. */
export interface Changes {
  /** An ended session is deleted with its subscriptions, deliveries and awaited PUBRELs. */
  readonly sessionsEnded: ReadonlyArray<number>
  readonly sessions: ReadonlyArray<SessionRow>
  readonly unsubscriptions: ReadonlyArray<{ readonly session: number; readonly topicFilter: string }>
  readonly subscriptions: ReadonlyArray<SubscriptionRow>
  /**
   * Each message that a delivery of this batch refers to. A message that an earlier batch has stored is not changed.
   */
  readonly messages: ReadonlyArray<MessageRow>
  readonly deliveries: ReadonlyArray<DeliveryRow>
  /** New state and packet identifier of stored deliveries. */
  readonly deliveryStates: ReadonlyArray<Pick<DeliveryRow, "session" | "sequence" | "state" | "packetIdentifier">>
  /** Finished deliveries. The engine deletes a message with the last delivery that refers to it. */
  readonly deliveriesDone: ReadonlyArray<{ readonly session: number; readonly sequence: number }>
  readonly awaitingPubrel: ReadonlyArray<{
    readonly session: number
    readonly packetIdentifier: number
    /** Null: the PUBREL has arrived. */
    readonly digest: number | null
  }>
  /** By topic. Null deletes the retained message. */
  readonly retained: ReadonlyArray<{ readonly topic: string; readonly message: StoredContent | null }>
  /** A null value deletes the record. */
  readonly records: ReadonlyArray<Omit<RecordRow, "value"> & { readonly value: Uint8Array | null }>
}

/** A QoS 2 message from the client that waits for its PUBREL. The digest is a signed number of 32 bits. */
export interface AwaitedPubrel {
  readonly packetIdentifier: number
  readonly digest: number
}

export interface StoredSession {
  readonly row: SessionRow
  readonly subscriptions: ReadonlyArray<SubscriptionRow>
  readonly awaitingPubrel: ReadonlyArray<AwaitedPubrel>
  /** The number of stored deliveries, and the highest sequence among them (0 = none). */
  readonly pending: number
  readonly lastSequence: number
  /** The sum of `deliveryBytes` (records/rows.ts) over these deliveries. After a migration it may be higher. */
  readonly pendingBytes: number
}

export interface StoredDelivery extends DeliveryRow {
  readonly stored: MessageRow
}

/**
 * Deliveries of one session. `more` says whether another page may follow. A short page need not be the last one: a page
 * ends early at `deliveryPageBytes`, and it omits damaged rows.
 */
export type DeliveryPage = ReadonlyArray<StoredDelivery> & {
  readonly more?: boolean
  /** True if one of its messages has a row of its own, which other sessions may share. */
  readonly hasShared?: boolean
}

/** At most `limit` deliveries of one session, with a sequence above `after`. */
export interface PageWanted {
  readonly session: number
  readonly after: number
  readonly limit: number
}

/** Pages of large messages are kept small, because a page is in memory as a whole and decoded in one go. */
export const deliveryPageBytes = 1024 * 1024

export const pageOf = (rows: Array<StoredDelivery>, more: boolean): DeliveryPage => Object.assign(rows, { more })

export const hasMore = (page: DeliveryPage, limit: number): boolean => page.more ?? page.length >= limit

/**
 * "failing": any other failure of the disk, the file system or the database server. "other": an invalid change, or a
 * defect.
 */
export type StoreFailureKind =
  | "full"
  | "read_only"
  | "damaged"
  | "newer_version"
  | "locked"
  | "unreachable"
  | "failing"
  | "other"

/** `message` is one clear line for the operator. */
export interface StoreFailure {
  readonly _tag: "StoreFailure"
  readonly kind: StoreFailureKind
  readonly message: string
}

export const storeFailure = (kind: StoreFailureKind, message: string): StoreFailure => ({
  _tag: "StoreFailure",
  kind,
  message
})

/** True if the store as a whole does not respond at the moment. The same page can be read later. */
export const mayPass = ({ kind }: StoreFailure): boolean =>
  kind === "full" || kind === "read_only" || kind === "unreachable" || kind === "locked"

/**
 * True if the store may never accept this change but accepts others. After any other failure the same change is tried
 * again.
 */
export const isOfTheChange = ({ kind }: StoreFailure): boolean => kind === "other"

/** The highest stored numbers. New rows continue above them. */
export interface StoredHighest {
  readonly session: number
  readonly message: number
  /**
   * When the last batch was committed, in ms. Clients that were connected at that time count as disconnected since
   * then.
   */
  readonly committedAt: number
}

export interface StoreStats {
  readonly sessions: number
  readonly subscriptions: number
  readonly messages: number
  readonly deliveries: number
  readonly retained: number
  readonly records: number
  /** Size on disk; 0 if unknown. */
  readonly bytes: number
}

/** The migration of an open store to today's format (migration/EngineMigration.ts). */
export interface Migration {
  readonly isFinished: boolean
  /** True while new rows have the former format, and so lack the fields that have come since. */
  readonly keepsFormat: boolean
  /** New rows have today's format from then on, and no other release opens the store. */
  readonly begin: Effect.Effect<void, StoreFailure>
  /** Call it after `begin`. `pause` runs between the steps. After a failure, the next call goes on from there. */
  finish(pause: Effect.Effect<void>): Effect.Effect<void, StoreFailure>
}

/** For a batch with rows that were read from another store. */
export interface CopiedFrom {
  readonly highest: StoredHighest
  /** Each message gets a row of its own, because later batches may have deliveries of it too. */
  readonly sharesMessages: boolean
}

/** Batches as bytes, which another store of the same kind and format can commit (replication/). */
export interface PackedBatches {
  /** The last batch before the store was opened, if the store still has it. */
  readonly last: Uint8Array | undefined
  pack(changes: Changes, now: number, from?: CopiedFrom): Uint8Array
  /** Commits all of them at once. */
  commit(batches: ReadonlyArray<Uint8Array>): Effect.Effect<void, StoreFailure>
}

/**
 * Whether the commits of a database server wait for a standby. "none": the server shows no standby. A managed service may
 * still replicate its disk.
 */
export type Standby = "synchronous" | "asynchronous" | "none"

/** To read a page, pass the last key of the previous page. An empty page means the end. */
export interface Engine {
  /** A name for the log, such as "sqlite ./data/store.sqlite". */
  readonly description: string
  /** Read when the engine was opened. */
  readonly highest: StoredHighest
  /** Size on disk at the last commit, without free space. Undefined if unknown. */
  readonly usedBytes?: number | undefined
  /** Undefined if the engine cannot see its disk. */
  readonly space?: Space | undefined
  /** Waits until `space` has been measured again. It is for one fiber only. */
  readonly whenMeasured?: Effect.Effect<void> | undefined
  /** Undefined if the engine cannot be damaged. */
  readonly losses?: LossFeed | undefined
  /** Fails when another broker has taken the store over. Undefined if that cannot happen. */
  readonly whenLost?: Effect.Effect<never, StoreFailure> | undefined
  /** Undefined unless the store is on a database server. */
  readonly standby?: Standby | undefined
  /** Set if the store was opened with rows of another format. */
  readonly migration?: Migration | undefined
  /** Set if the store can have a replica, and can be one. */
  readonly packed?: PackedBatches | undefined
  /**
   * Finishes when the batch is as durable as configured. Only one commit may run at a time. `now` becomes
   * `committedAt`.
   */
  commit(changes: Changes, now: number): Effect.Effect<void, StoreFailure>
  /** Sessions with a number above `after`, ascending. */
  readSessions(after: number, limit: number): Effect.Effect<ReadonlyArray<StoredSession>, StoreFailure>
  /**
   * Deliveries of one session with a sequence above `after`, ascending. Includes at least everything that was committed
   * before the call.
   */
  readDeliveries(
    session: number,
    after: number,
    limit: number
  ): Effect.Effect<DeliveryPage, StoreFailure>
  /**
   * The same for several sessions, for the cost of one round trip. The result ends after `deliveryPageBytes`, so it may
   * have pages only for the first ones. It has at least one.
   */
  readPages?(wanted: ReadonlyArray<PageWanted>): Effect.Effect<ReadonlyArray<DeliveryPage>, StoreFailure>
  /**
   * The sequence of the next delivery after `after`, or 0. It also finds a delivery that is unreadable, so the caller can
   * skip it.
   */
  nextDelivery(session: number, after: number): Effect.Effect<number, StoreFailure>
  /** Retained messages with a topic above `after`, ascending. Start with "". */
  readRetained(after: string, limit: number): Effect.Effect<ReadonlyArray<RetainedRow>, StoreFailure>
  /** Records of one kind with a key above `after`, ascending by UTF-8 bytes. Start with "", which is never a key. */
  readRecords(kind: string, after: string, limit: number): Effect.Effect<ReadonlyArray<RecordRow>, StoreFailure>
  /** The kinds that have records, ascending. */
  readonly recordKinds: Effect.Effect<ReadonlyArray<string>, StoreFailure>
  /** One small step of maintenance: checkpoints the log, or frees space. Returns true if there is more to do. */
  readonly tidy: Effect.Effect<boolean, StoreFailure>
  readonly stats: Effect.Effect<StoreStats, StoreFailure>
}

export type OpenEngine = Effect.Effect<Engine, StoreFailure, Scope.Scope>

/** The read interface of both an engine and a reader. */
export type ReadableStore = Pick<
  Engine,
  | "description"
  | "highest"
  | "readSessions"
  | "readDeliveries"
  | "readRetained"
  | "readRecords"
  | "recordKinds"
  | "stats"
>

/**
 * Reads a store, even while a broker writes to it. It returns everything that was committed when the store was opened,
 * and perhaps newer changes.
 */
export interface StoreReader extends ReadableStore {
  /** Rows with a wrong checksum found so far, by table and key. They are not changed. */
  readonly damaged: ReadonlySet<string>
  /** The losses of these rows. The store has no records of them yet, so a copy of it has to add them. */
  readonly newLosses: ReadonlyArray<Loss>
  /** Errors that the engine itself finds in its file, one line each. */
  readonly errors: Effect.Effect<ReadonlyArray<string>, StoreFailure>
}

export type OpenReader = Effect.Effect<StoreReader, StoreFailure, Scope.Scope>

/** Changes of a batch that is still being built. */
export type GrowingChanges = { -readonly [Part in keyof Changes]: Array<Changes[Part][number]> }

export const growingChanges = (): GrowingChanges => ({
  sessionsEnded: [],
  sessions: [],
  unsubscriptions: [],
  subscriptions: [],
  messages: [],
  deliveries: [],
  deliveryStates: [],
  deliveriesDone: [],
  awaitingPubrel: [],
  retained: [],
  records: []
})

export const noChanges: Changes = growingChanges()
