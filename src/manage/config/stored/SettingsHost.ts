// The parts of the broker that the files of this folder use.
import type { Effect } from "effect"
import type { Settings } from "../../../config/Settings.ts"
import type { Reloaded } from "../../node/api.ts"
import type { CountingNode } from "../../preview/Change.ts"
import type { Parts } from "../../server/NodeParts.ts"

type Needs = Parts<
  | "clusteredNode"
  | "engine"
  | "extensions"
  | "features"
  | "groups"
  | "memory"
  | "retainer"
  | "services"
  | "tenants"
  | "tryOutRules"
>

export interface SettingsHost extends CountingNode, Needs {
  readonly httpAddresses: ReadonlyArray<{ readonly port: number }>
  readonly isClosing: boolean
  /** Applies settings, and reads all files again. */
  readonly reload: (settings: Settings) => Effect.Effect<Reloaded>
  /** Applies only those parts that stored settings can change. */
  readonly change: (settings: Settings) => Effect.Effect<Reloaded>
  /** Counts the clients that these settings would disconnect, although their listener stays open. */
  readonly countRevoked: (settings: Settings) => Effect.Effect<number>
}
