// The part of AdminNode for plugins. app/admin/adminPlugins.ts implements it.
import type { Effect } from "effect"
import type { Refused } from "../manage/faults.ts"
import type { ListedPlugin } from "./pluginsApi.ts"

export interface AdminPlugins {
  readonly list: () => ReadonlyArray<ListedPlugin>
  /** Returns false if there is no such file. */
  readonly load: (name: string) => Effect.Effect<boolean, Refused>
  /** Returns false if there is no such plugin. */
  readonly unload: (name: string) => Effect.Effect<boolean, Refused>
}
