// An idle store rarely looks at its files (sqlite/OpenFiles.ts). So whoever asks for the node's health makes it look.
import { Effect, Fiber } from "effect"
import type { Engine } from "./Engine.ts"
import type { Journal } from "./Journal.ts"
import { filesOf } from "./sqlite/SqliteEngine.ts"
import { awaitBatch } from "./whenCommitted.ts"

/** The writer may be busy, or its disk may hang. */
const timeoutMillis = 200

/** The engines whose writer has not responded yet. A writer that hangs must not collect requests. */
const asked = new WeakSet<Engine>()

/** If the files are gone, `journal.failing` says so afterwards. */
export const noticeDisplacedFiles = Effect.fnUntraced(function* (engine: Engine | undefined, journal: Journal) {
  const files = filesOf(engine)
  if (engine === undefined || files === undefined || journal.failing !== null || asked.has(engine)) return
  asked.add(engine)
  const check = yield* files.checkFiles.pipe(
    Effect.ensuring(Effect.sync(() => asked.delete(engine))),
    // The commit fails for the same reason, and the journal reports that.
    Effect.catch(() => {
      journal.commits.force()
      return Effect.ignore(awaitBatch(journal, journal.barrier()))
    }),
    Effect.forkDetach
  )
  yield* Effect.timeoutOption(Fiber.await(check), timeoutMillis)
})
