// Finds the position at which the last so many messages of a topic filter begin, on all nodes that answer.
import { Effect } from "effect"
import { forever } from "../streamFilter.ts"
import type { Answers, Subject } from "./LogSource.ts"
import type { Position } from "./Position.ts"
import type { Sources } from "./Sources.ts"

interface Search {
  readonly sources: Sources
  readonly caller: string
  readonly subject: Subject
  readonly until: number
  readonly position: Position
}

/** The entries of one answer. */
const foundAtOnce = 5_000

/** Changes the position. A node that does not answer later gives its messages from the time of the first one on. */
export const findLast = Effect.fnUntraced(function* (search: Search, now: number) {
  const { position, sources } = search
  const ofNodes = yield* Effect.forEach(
    sources.nodes,
    // The cursor asks the node again at once, and then reports it as missing.
    (node) => Effect.orElseSucceed(searchNode(search, node), () => []),
    { concurrency: "unbounded" }
  )
  const logs = ofNodes.flat()
  for (const { end, log } of logs) position.move(log, end)
  let since = now
  for (let left = position.last; left > 0; left--) {
    let newest: typeof logs[number] | undefined
    const timeOf = (one: typeof newest) => one?.found[one.taken]?.[1] ?? -1
    for (const one of logs) if (timeOf(one) > timeOf(newest)) newest = one
    const [offset, time] = newest?.found[newest.taken++] ?? []
    since = time ?? 0
    if (newest === undefined || offset === undefined) break
    position.move(newest.log, offset)
  }
  position.since = since
  position.last = 0
  position.changes++
})

const searchNode = Effect.fnUntraced(function* ({ caller, position, sources, subject, until }: Search, node: string) {
  const asker = { caller, node }
  const { logs } = yield* sources.ask(asker, "seek", { ...subject, since: forever, known: [] })
  return yield* Effect.forEach(logs, ({ log, start: end }) =>
    Effect.gen(function* () {
      const found: Array<Answers["last"]["found"][number]> = []
      for (let before = end; before > 0 && found.length < position.last;) {
        const count = Math.min(foundAtOnce, position.last - found.length)
        const answer = yield* sources.ask(asker, "last", { ...subject, log, before, until, count })
        found.push(...answer.found)
        before = answer.before
      }
      return { log, end, found, taken: 0 }
    }))
})
