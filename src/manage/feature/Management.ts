// What a feature adds to the API, the site and the command line.
import type { Resource } from "../Resource.ts"
import type { CommandHost, Commands } from "./Commands.ts"
import type { LazySitePart } from "../web/LazySitePart.ts"
import type { Effect } from "effect"
import type { ManagedNode } from "../server/ManagedNode.ts"

export interface Management {
  readonly resources?: ReadonlyArray<Resource>
  readonly commands?: (host: CommandHost) => Promise<Commands>
  readonly site?: ReadonlyArray<LazySitePart>
  /** The messages of the log lines whose `reason` may quote a payload. Not all viewers may read that. */
  readonly linesWithPayloads?: ReadonlyArray<string>
  /** Returns why an uploaded file must not be deleted. */
  readonly whyFileStays?: (node: ManagedNode, file: string) => Effect.Effect<string | undefined>
}
