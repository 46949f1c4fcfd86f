// The interface between the management API and the program that started the broker. cli/start.ts implements it, because
// only the program knows where the settings come from, and it owns the logger.
import { Effect } from "effect"
import type { LogLevel } from "../../config/Settings.ts"
import { refuse, type Refused } from "../errors.ts"
import type { ReloadPreview } from "../node/api.ts"
import { LogTail } from "../support/LogTail.ts"

export interface HostProgram {
  readonly logTail: LogTail
  /** Reads the settings again, and says what a reload would do. */
  readonly previewReload: Effect.Effect<ReloadPreview, Refused>
  readonly changeLogLevel: (level: LogLevel) => void
  /** True once all workers of this node have started. */
  readonly hasAllWorkers: () => boolean
  /** Stops the broker in order and starts it again, with all workers. Only the command `emqttd` can do that. */
  readonly restart?: () => void
}

/** The default for brokers that a test or another program starts from settings alone. */
export const noProgram: HostProgram = {
  logTail: new LogTail(),
  previewReload: Effect.fail(refuse("this broker cannot reload its settings")),
  changeLogLevel: () => {},
  hasAllWorkers: () => false
}
