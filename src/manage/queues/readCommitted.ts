// Reads a page of a stored queue for a request of the API. The page shows all changes that were made before the call.
import { Effect } from "effect"
import type { DeliveryPage, PageWanted } from "../../store/Engine.ts"
import { awaitBatch } from "../../store/whenCommitted.ts"
import { refuse } from "../errors.ts"
import type { Parts } from "../server/NodeParts.ts"

const readSeconds = 5

/** `batch` is the last one that the page is certain to show. */
export const readCommitted = Effect.fnUntraced(
  function* ({ journal, reads }: Parts<"journal" | "reads">, wanted: PageWanted) {
    const batch = journal.barrier()
    yield* Effect.mapError(awaitBatch(journal, batch), ({ message }) => refuse(`the store fails: ${message}`))
    const page = yield* Effect.callback<DeliveryPage>((resume) =>
      reads.request({ ...wanted, reply: (page) => resume(Effect.succeed(page)) })
    )
    return { batch, page }
  },
  Effect.timeoutOrElse({
    duration: `${readSeconds} seconds`,
    orElse: () => Effect.fail(refuse(`the store has not responded within ${readSeconds} seconds`))
  })
)
