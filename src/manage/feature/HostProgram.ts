// The interface to the program that starts the broker: the command `emqttd`, the library or a test.
import { Context, Effect } from "effect"
import type { LogLevel } from "../../config/sections/log.ts"
import { refuse, type Refused } from "../errors.ts"
import type { Reloaded, ReloadPreview } from "../node/api.ts"
import { LogTail } from "../support/LogTail.ts"

export interface HostProgram {
  readonly logTail: LogTail
  /** Reads the settings again from the same sources. */
  readonly reload: Effect.Effect<Reloaded, Refused>
  /** Reads the settings again, and says what a reload would do. */
  readonly previewReload: Effect.Effect<ReloadPreview, Refused>
  readonly changeLogLevel: (level: LogLevel) => void
  /** True once all workers of this node have started. */
  readonly hasAllWorkers: () => boolean
  /** True while another worker of this node fails. */
  readonly isWorkerFailing: () => boolean
  /** True if the broker runs only for a moment, to take over the stores of former workers. */
  readonly isRegrouping?: boolean
  /** Stops the broker in order and starts it again, with all workers. Only the command `emqttd` can do that. */
  readonly restart?: () => void
}

/** The default for brokers that a test or another program starts from settings alone. */
export const noProgram: HostProgram = {
  logTail: new LogTail(),
  reload: Effect.fail(refuse("this broker cannot reload its settings")),
  previewReload: Effect.fail(refuse("this broker cannot reload its settings")),
  changeLogLevel: () => {},
  hasAllWorkers: () => false,
  isWorkerFailing: () => false
}

/** True for all brokers inside another program. The environment of the process is then meant for that program. */
export const IsEmbedded = Context.Reference<boolean>("emqttd/IsEmbedded", { defaultValue: () => false })
