// A feature's part of the API, the site and the command line.
import type { Effect } from "effect"
import type { Settings } from "../../config/Settings.ts"
import type { Resource } from "../Resource.ts"
import type { FeatureParts } from "../server/NodeParts.ts"
import type { LazySitePart } from "../web/LazySitePart.ts"
import type { CommandHost, Commands } from "./Commands.ts"
import type { ProgramReceipts } from "./ProgramReceipts.ts"

/** A feature adds a field for what its pages need at once: the form of each type of its tables. */
export interface DashboardForms {}

export interface Management {
  readonly resources?: ReadonlyArray<Resource>
  readonly commands?: (host: CommandHost) => Promise<Commands>
  /** The library asks for them at its start. Only one feature can have them. */
  readonly programReceipts?: (node: FeatureParts) => Promise<ProgramReceipts>
  readonly site?: ReadonlyArray<LazySitePart>
  /** The page gets them with its login. The logins of tenants get each field empty. */
  readonly forms?: (settings: Settings) => Partial<DashboardForms>
  /** The messages of the log lines whose `reason` may quote a payload. Not all viewers may read that. */
  readonly linesWithPayloads?: ReadonlyArray<string>
  /** Returns why an uploaded file must not be deleted. */
  readonly whyFileStays?: (node: FeatureParts, file: string) => Effect.Effect<string | undefined>
}
