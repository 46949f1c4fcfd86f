// The questions that a reader asks a node about its logs of a stream. LocalSource responds to them for this node, and
// cluster/streams/ carries them to the others. Each response needs a bounded amount of work. It says where the next
// question has to go on.
import type { Effect } from "effect"

export interface Subject {
  readonly stream: string
  readonly filter: string
  /** How far the clock of the reader's node is ahead. The cluster adds it if the clocks clearly differ. */
  readonly skew?: number
}

/** Times are in ms since 1970. */
export interface LogRequests {
  /** Lists the logs. Those that are not `known` get the offset of their first message from `since` on. */
  readonly seek: Subject & {
    readonly since: number
    readonly until?: number
    readonly beganAt?: number
    readonly known: ReadonlyArray<string>
  }
  /** The messages from the offset `from` on. The page ends with the message that brings it to `bytes`. */
  readonly read: Subject & {
    readonly log: string
    readonly from: number
    readonly since?: number
    readonly until: number
    readonly bytes: number
  }
  /** The last messages below the offset `before`, and not later than `until`. */
  readonly last: Subject & {
    readonly log: string
    readonly before: number
    readonly until: number
    readonly count: number
  }
  /** Responds when there is a matching message from the offset `from` on, or after `millis`. */
  readonly watch: Subject & { readonly log: string; readonly from: number; readonly millis: number }
}

export type LossReason = "expired" | "damaged"

/** Details of "damaged": the store was full or failed when messages with QoS 0 came; a member's store is gone. */
export type LossCause = "not_kept" | "gone"

export interface ListedLog {
  readonly log: string
  readonly start: number
  /** See `LogRow`. */
  readonly origin?: string
  /** True if no message would be lost with it: a tombstone, or the spare log of a node that leaves. */
  readonly isExpendable?: boolean
}

export interface Responses {
  readonly seek: {
    readonly logs: ReadonlyArray<ListedLog>
    /** See `Stream`. */
    readonly revision?: number
    readonly bytes?: number
    /** False if the stream gets no new messages of the filter on this node. */
    readonly isKept?: boolean
  }
  readonly read: {
    /** For each message its offset as a float64, and its item. */
    readonly items: Uint8Array
    readonly next: number
    /** True if the log has no further message up to `until`. `isFinal`: none will come, because this time is over. */
    readonly isAtEnd: boolean
    readonly isFinal: boolean
    /** Messages before or between those of this page are lost. */
    readonly loss: LossReason | undefined
    readonly cause?: LossCause | undefined
    /** The messages of the loss "expired" were deleted by an operator. */
    readonly isCleared?: boolean
    /** The member whose store is gone. */
    readonly origin?: string
    readonly revision?: number
    /** The present time on the clock that has timestamped this page. It gives the age of the messages. */
    readonly now?: number
    /** See `SpanRange`. */
    readonly correction?: number
  }
  readonly last: {
    /** The newest first. */
    readonly found: ReadonlyArray<readonly [offset: number, time: number]>
    /** The last offset and time of each segment on the way that lacks messages. */
    readonly gaps?: ReadonlyArray<readonly [offset: number, time: number]>
    /** The next question goes on below this offset. 0: the log has no earlier messages. */
    readonly before: number
  }
  /** No message from `from` to below `next` matches. */
  readonly watch: { readonly next: number }
}

export type LogRequestName = keyof LogRequests

/** Why a node does not respond, in a few words for people. */
export interface Absence {
  readonly reason: string
  /** The node responds, but does not have this log any more. */
  readonly lacksLog?: boolean
  /** The link is up, but no response came in time. */
  readonly isTimeout?: boolean
}

export interface LogSource {
  ask<Kind extends LogRequestName>(kind: Kind, question: LogRequests[Kind]): Effect.Effect<Responses[Kind], Absence>
}

/** The other members of the cluster, with those that are down. */
export interface RemoteSources {
  readonly names: () => ReadonlyArray<string>
  readonly of: (node: string) => LogSource
  /** The streams of which a member had logs when it last responded. */
  readonly streamsOf: (node: string) => ReadonlyArray<string>
  /** Waits until the logs that were lost with the last change of the members have their tombstones. */
  readonly settled: Effect.Effect<void>
  readonly onSecond: () => void
}

/** Completes "the messages …", for the broker and the command line. */
export const lossText = ({ cause, reason }: { readonly reason: string; readonly cause?: string | undefined }): string =>
  cause === "not_kept"
    ? "were not kept while the store was full or failed"
    : cause === "gone"
    ? "are gone with the store of that node"
    : `are ${reason}`
