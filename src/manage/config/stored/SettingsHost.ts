// The parts of the broker that the files of this folder use.
import type { Context, Effect } from "effect"
import type { Uploads } from "../../../access/uploads/Uploads.ts"
import type { ConnectionServices } from "../../../broker/connection/ConnectionServices.ts"
import type { Listeners } from "../../../broker/listener/Listeners.ts"
import type { Sessions } from "../../../broker/session/Sessions.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { Engine } from "../../../store/Engine.ts"
import type { ClusteredNode } from "../../cluster/ClusteredNode.ts"
import type { Reloaded } from "../../node/api.ts"

export interface SettingsHost {
  readonly services: ConnectionServices
  readonly sessions: Sessions
  readonly extensions: { get<I, A>(service: Context.Key<I, A>): A | undefined }
  readonly listeners: Listeners
  readonly builtIn: { readonly uploads: Uploads }
  readonly clusteredNode: Pick<ClusteredNode, "guard"> | undefined
  readonly engine: Engine | undefined
  readonly currentSettings: Settings
  readonly httpAddresses: ReadonlyArray<{ readonly port: number }>
  readonly isClosing: boolean
  /** Applies settings, and reads all files again. */
  readonly reload: (settings: Settings) => Effect.Effect<Reloaded>
  /** Applies only those parts that stored settings can change. */
  readonly change: (settings: Settings) => Effect.Effect<Reloaded>
  /** Counts the clients that these settings would disconnect, although their listener stays open. */
  readonly countRevoked: (settings: Settings) => Effect.Effect<number>
}
