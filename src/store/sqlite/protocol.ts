// The messages between the engine on the event loop and the writer's thread. Bytes are transferred as whole buffers and
// not copied. A view of a buffer would be copied, which takes Deno 60 ns a byte.
import type { LogSink } from "../../metrics/EventLog.ts"
import type { StoredHighest, StoreFailureKind } from "../Engine.ts"
import type { LogLimits } from "../log/limits.ts"
import type { Read, ReadResult } from "../log/LogStore.ts"
import type { Loss } from "../Loss.ts"
import type { MigrationProgress } from "../migration/RowMigration.ts"
import type { Space } from "../Space.ts"

export interface OpenOptions {
  /** The absolute path of the database. */
  readonly file: string
  /** The path as the operator wrote it, for messages. */
  readonly name: string
  /** If true, a commit survives a power failure. If false, it survives only the end of the process. */
  readonly sync: boolean
  /** `store.max_size`, or Infinity. */
  readonly maxBytes: number
  /** The number of stores that share the disk. Undefined: the free space is not watched. */
  readonly storesOnDisk?: number | undefined
  /** The interval at which the free space is read while there are commits. */
  readonly watchMillis?: number | undefined
  /** Defers the compiler of the thread, and bounds its garbage by `cacheBytes`. */
  readonly savesMemory?: boolean | undefined
  /** Lowers the size of the page cache and of the tail of the log. */
  readonly cacheBytes?: number | undefined
  /** The time that the copy of a store with another format may take. Undefined: no copy is kept. */
  readonly copyMillis?: number | undefined
  readonly limits: LogLimits
}

export const diskWatchMillis = 1_000

export type Ask =
  | { readonly _tag: "Open"; readonly options: OpenOptions }
  | { readonly _tag: "Commit"; readonly batch: ArrayBuffer; readonly length: number }
  | Read
  | { readonly _tag: "Tidy" }
  | { readonly _tag: "SetVersion"; readonly version: number }
  | { readonly _tag: "MigrationStep" }
  | { readonly _tag: "CheckFiles" }
  | { readonly _tag: "Close" }

export interface OpenedStore {
  readonly highest: StoredHighest
  readonly version: number
  readonly lastBatch: Uint8Array | undefined
}

export type StoreResult = OpenedStore | MigrationProgress | ReadResult | boolean | null

export type ToWriter = { readonly id: number; readonly ask: Ask }

export type FromWriter =
  | { readonly _tag: "Done"; readonly id: number; readonly result: StoreResult }
  | { readonly _tag: "Page"; readonly id: number; readonly page: ArrayBuffer; readonly length: number }
  | { readonly _tag: "Failed"; readonly id: number; readonly kind: StoreFailureKind; readonly message: string }
  | { readonly _tag: "Notice"; readonly line: Parameters<LogSink> }
  | { readonly _tag: "Space"; readonly space: Space; readonly usedBytes: number }
  | { readonly _tag: "Displaced" }
  | { readonly _tag: "Loss"; readonly loss: Loss }
