// The writer of an idle store can find that its files are gone (store/sqlite/OpenFiles.ts). This asks for a commit then.
// It fails, so the health checks and the other nodes learn of it as of any other outage.
import { Effect } from "effect"
import { filesOf } from "../../store/sqlite/SqliteEngine.ts"
import type { DurableStore } from "./openStore.ts"

export const reportDisplacedFiles = ({ engine, journal }: DurableStore): Effect.Effect<never> =>
  Effect.forever(
    Effect.andThen(filesOf(engine)?.whenDisplaced ?? Effect.never, Effect.sync(() => journal.commits.force()))
  )
