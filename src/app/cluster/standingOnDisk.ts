// Tells an inviting node where the data of this node comes from, before this node starts. It changes nothing.
import { Effect } from "effect"
import { noProvenance, type Standing } from "../../cluster/membership/Provenance.ts"
import type { Settings } from "../../config/Settings.ts"
import { settingsOfWorker } from "../../config/workerSettings.ts"
import { memberStore } from "../../store/workers/WorkerStore.ts"
import { keepsNothing, openReader } from "../../store/workers/workerStores.ts"
import { provenanceAtStart } from "./readOwnData.ts"

/** A store that is missing or unreadable counts as empty. The start reports its error, and each link checks again. */
export const standingOnDisk = Effect.fnUntraced(function* (settings: Settings): Effect.fn.Return<Standing> {
  const first = settings.node.workers > 1 ? settingsOfWorker(settings, 1) : settings
  const provenance = keepsNothing(settings) ? undefined : yield* memberStore(first).pipe(
    Effect.flatMap(openReader),
    Effect.flatMap((reader) => provenanceAtStart(reader, first)),
    Effect.scoped,
    Effect.catchTag("StoreFailure", () => Effect.undefined)
  )
  return { ...provenance ?? noProvenance, hasData: provenance !== undefined, family: [] }
})
