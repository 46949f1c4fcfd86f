// The part of AdminNode for bridges to other brokers. app/admin/adminBridges.ts implements it.
import type { Effect } from "effect"
import type { AddedBridge, ListedBridge, NewBridge } from "./bridgesApi.ts"
import type { Refused } from "../manage/faults.ts"

export interface AdminBridges {
  readonly list: Effect.Effect<ReadonlyArray<ListedBridge>>
  /**
   * Makes a bridge in addition to those of the settings. Completes when the bridge receives messages and is stored on
   * disk.
   */
  readonly add: (wanted: NewBridge) => Effect.Effect<AddedBridge, Refused>
  /** Returns false if `add` has made no bridge of this name. */
  readonly remove: (name: string) => Effect.Effect<boolean, Refused>
  /** The change applies to the whole cluster. Returns false if there is no such bridge. */
  readonly order: (name: string, ordered: "started" | "stopped") => Effect.Effect<boolean, Refused>
}
