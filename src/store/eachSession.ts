// Reads all sessions of a store, page by page, in the order of their numbers.
import { Effect } from "effect"
import type { Engine, StoredSession, StoreFailure } from "./Engine.ts"

const sessionsPerPage = 1_000

export const eachSession = Effect.fnUntraced(function* (
  reader: Pick<Engine, "readSessions">,
  take: (session: StoredSession) => void
): Effect.fn.Return<void, StoreFailure> {
  for (let after = 0;;) {
    const page = yield* reader.readSessions(after, sessionsPerPage)
    const last = page.at(-1)
    if (last === undefined) return
    after = last.row.session
    for (const session of page) take(session)
  }
})
