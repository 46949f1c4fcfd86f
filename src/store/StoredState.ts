// The kinds of state in the store, and the contract of each. docs/reference/store.md has what they do in each event.
// The names are a part of the store format. So they stand here, also those whose records only a feature reads.
import { Effect } from "effect"
import { inSlices } from "../base/otp/inSlices.ts"
import type { Scheduler } from "../base/otp/Scheduler.ts"
import { eachRecord } from "./eachRecord.ts"
import type { Engine, RecordRow, StoreFailure } from "./Engine.ts"
import type { Loss } from "./Loss.ts"
import type { Losses } from "./Losses.ts"

/** They give way in this order when space is short. */
export const stateKinds = [
  "dead_letters",
  "sessions",
  "retained",
  "group_queues",
  "bridge_queues",
  "rule_queues",
  "outboxes",
  "streams",
  "delayed",
  "devices",
  "watches",
  "settings",
  "access"
] as const

/** The records of manage/overview/Curves.ts. They only describe the node, so no hand-over moves them. */
export const curveKind = "curve"

/** The record of SpaceBudget.ts. It only describes the disk of this store. */
export const budgetKind = "disk_budget"

/** The record of app/upgrade/UpgradeRecord.ts. It only describes the node. */
export const upgradeKind = "upgrade"

/** The records of features/alerts/StoredAlerts.ts. They move with a hand-over, but do not prevent a leave. */
export const alertRecordKind = "alert"

/** The records of features/devices/StoredDevices.ts. */
export const deviceRecordKind = "device"

/** The records of features/devices/traffic/. They move with a hand-over, but do not prevent a leave. */
export const trafficKind = "traffic"

/**
 * The records of features/alerts/channels/StoredLogs.ts. Other nodes have their own copies, so no hand-over moves them.
 */
export const notificationLogKind = "notification_log"

/** The records of features/devices/watches/StoredWatches.ts. */
export const watchStateKind = "watch_state"
export const watchedTopicsKind = "watched_topics"

/**
 * The records of features/tenants/usage/UsageLog.ts. The usage moves with a hand-over, and the id of the store stays.
 */
export const usageKind = "usage"
export const usageStoreKind = "usage_store"

/** The records of features/receipts/StoredReceipts.ts. They move with a hand-over, but do not prevent a leave. */
export const receiptKind = "receipt"
/** The records of features/receipts/archive/Archive.ts. They move with their receipts. */
export const receiptArchiveKind = "receipt_archive"

/** The records of features/messageRules/DeadLetters.ts. */
export const deadLetterKind = "set aside"

/** The records of features/plugins/PluginStates.ts. Each node has its own. */
export const pluginStateKind = "plugin state"

/** The hooks and topics that each plugin had when it was last loaded. They only describe the node. */
export const pluginScopeKind = "plugin scope"

export type StateKind = (typeof stateKinds)[number]

/** The part of the contract that the budget for disk space uses. */
export interface SpaceUser {
  /** Deletes about `bytes` of the oldest data, but keeps `keepBytes`. Returns the bytes that the next commits delete. */
  freeSpace(bytes: number, keepBytes: number): number
  /** Deletes more than `bytes` of expired data if it has that much, and tells the budget. It precedes each `freeSpace`. */
  dropExpired?(bytes: number): void
  /** Called at each check of the budget, with the last batch that the engine has. */
  follow?(committed: number): void
  /** While deletions take several commits: the most that they can free. */
  readonly evictableBytes?: number
}

/** Losses, each with the client id, topic or key that it concerns. Undefined if the damage hides that. */
export type Damage = ReadonlyMap<Loss, string | undefined>

/** The members that stay and have a link, sorted by name. The list can change during a hand-over, and can be empty. */
export type Receivers = () => ReadonlyArray<string>

/**
 * Moves one kind of state to other members. A leave, an adoption and a change of workers all use it.
 * Invariant: an item leaves this store only when a receiver has committed it. No limit or quota drops it there.
 */
export interface HandOver {
  /** State that never keeps a node from leaving. If it cannot move, it stays in the store. */
  readonly isOptional?: boolean
  /** Counts the sessions, messages or records that would be lost with this store. */
  held(): number
  /** A reason why `move` cannot succeed, if one is known beforehand. It changes nothing. */
  obstacle?(receivers: Receivers): string | undefined
  /**
   * Ends when nothing is held, or when it makes no more progress. It may fail with the reason. It can be interrupted
   * and repeated, and the node may go on as a member afterwards.
   */
  move(receivers: Receivers): Effect.Effect<void, { readonly message: string }>
}

/** Only a node in a cluster has these, and loads their code. */
export type HandOvers = Readonly<Record<StateKind, HandOver>>

export interface StoredState {
  /** Reads the state back. It runs once, in its phase of the start. */
  readonly restore: Effect.Effect<void, StoreFailure>
  /** Approximate size in bytes. */
  readonly size: Effect.Effect<number, StoreFailure>
  /** The data that gives way when space is short. Null if all of it has to stay. */
  readonly expendable: SpaceUser | null
  /** Selects the losses that may affect this state. */
  damage(losses: ReadonlyArray<Loss>): Effect.Effect<Damage>
}

/** The store keeps each queue as a session. */
export interface StoredQueue {
  readonly clientId: string
  /** The number of that session. Undefined if the queue is not stored. */
  readonly number: number | undefined
  readonly bytes: number
}

export type NodeState = Readonly<Record<StateKind, StoredState>>

/** `damage` of the rows of one table. With `kinds`, their keys begin with one of these. */
export const damageIn = (table: string, kinds?: ReadonlyArray<string>): StoredState["damage"] => (losses) =>
  Effect.sync(() => {
    const found = new Map<Loss, string | undefined>()
    for (const loss of losses) {
      const [first, second] = loss.key.map(String)
      if (loss.table === "log") found.set(loss, undefined)
      else if (loss.table !== table) continue
      else if (kinds === undefined || first === undefined) found.set(loss, first)
      else if (kinds.includes(first)) found.set(loss, second)
    }
    return found
  })

/** The keys of these tables begin with the number of a session that still exists. */
const ofOneQueue = ["subscription", "awaiting_pubrel", "delivery", "queue"]
/** A lost row of these tables does not say whose it was. */
const ofAnyQueue = ["log", "session", "message", "shared_message"]

/** `damage` of state that the store keeps as sessions with these numbers. */
export const damageInQueues = (
  scheduler: Scheduler,
  queues: () => Iterable<{ readonly number: number; readonly name: string }>
): StoredState["damage"] =>
(losses) =>
  inSlices(scheduler, function* () {
    const bySession = Map.groupBy(losses.filter(({ table }) => ofOneQueue.includes(table)), ({ key }) => key[0])
    const unnamed = [...losses.filter(({ table }) => ofAnyQueue.includes(table)), ...bySession.get(undefined) ?? []]
    const found = new Map<Loss, string | undefined>(unnamed.map((loss) => [loss, undefined]))
    for (const { name, number } of bySession.size === 0 ? [] : queues()) {
      for (const loss of bySession.get(number) ?? []) found.set(loss, name)
      yield 1
    }
    return found
  })

/** Passes a stored record to its owner. Returns false if it is undecodable. */
export type RecordLoaders = Readonly<Record<string, (row: RecordRow) => boolean>>

export interface RecordSource {
  /** Undefined if nothing is stored. */
  readonly engine: Engine | undefined
  readonly losses: Losses
}

/** A state that consists of records. `loaders` has their kinds, in the order in which they are restored. */
export const recordState = ({ engine, losses }: RecordSource, loaders: RecordLoaders): StoredState => {
  const kinds = Object.keys(loaders)
  const each = (take: (row: RecordRow) => void) =>
    engine === undefined
      ? Effect.void
      : Effect.forEach(kinds, (kind) => eachRecord(engine, kind, take), { discard: true })
  return {
    restore: each((row) => loaders[row.kind]?.(row) || losses.reportUndecodable(row)),
    size: Effect.suspend(() => {
      let bytes = 0
      return Effect.map(each(({ value }) => bytes += value.length), () => bytes)
    }),
    expendable: null,
    damage: damageIn("record", kinds)
  }
}

/** Makes a loader from a decoder and the function that takes its result. */
export const loader =
  <A>(decode: (key: string, value: Uint8Array) => A | undefined, take: (decoded: A) => unknown) =>
  ({ key, value }: RecordRow): boolean => {
    const decoded = decode(key, value)
    if (decoded !== undefined) take(decoded)
    return decoded !== undefined
  }
