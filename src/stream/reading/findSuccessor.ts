// Finds where a reader goes on in the stream that has taken its topics over. It skips only messages that are older than
// the last one of the former stream from the same node.
import { Effect } from "effect"
import { type Search, searchNode } from "./findLast.ts"
import { Position } from "./Position.ts"

/** `search` describes the reader at the end of the former stream. */
export const findSuccessor = Effect.fnUntraced(function* (search: Search, stream: string) {
  const { owner, position: former, sources, subject, until } = search
  const position = new Position(former.since > search.now() ? former.floor : former.since)
  position.floor = former.floor
  const seek = Effect.fnUntraced(function* (node: string) {
    const last = yield* searchNode({ ...search, position: new Position(0, 1) }, node)
    const times = last.flatMap(({ found, origin }) => origin === "" ? found.map(([, time]) => time) : [])
    const since = Math.max(position.since, ...times)
    const { logs } = yield* sources.ask({ owner, node }, "seek", { ...subject, stream, since, until, known: [] })
    // The writer of an inherited log has changed its stream at another time, so the reader gets all of that log.
    for (const { log, origin = "", start } of logs) if (origin === "") position.move(log, start)
  })
  // A node that does not respond later gives its messages from the reader's start on.
  yield* Effect.forEach(sources.nodes, (node) => Effect.ignore(seek(node)), { concurrency: "unbounded" })
  return position
})
