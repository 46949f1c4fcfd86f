// Finds positions by reading backwards on all nodes that respond: where the last so many messages of a topic filter
// begin, and where a reader goes on in another stream.
import { Effect } from "effect"
import type { Owner } from "../../../metrics/ledger/Owner.ts"
import { Items } from "../log/items.ts"
import { forever } from "../streamFilter.ts"
import { offsetBytes } from "./LogCursor.ts"
import type { Responses, Subject } from "./LogSource.ts"
import { Position } from "./Position.ts"
import type { Sources } from "./Sources.ts"
import { clockOfPage, type Clocks, StreamMessage } from "./StreamMessage.ts"

export interface Search extends Clocks {
  readonly sources: Sources
  readonly owner: Owner
  readonly subject: Subject
  readonly until: number
  readonly position: Position
  readonly delivers?: (message: StreamMessage) => boolean
}

/** The entries of one response. */
const foundAtOnce = 5_000
const usualItemBytes = 256

type Entries = Responses["last"]["found"]

/** Changes the position. A node that does not respond later gives its messages from the time of the first one on. */
export const findLast = Effect.fnUntraced(function* (search: Search) {
  const { position, sources } = search
  const ofNodes = yield* Effect.forEach(
    sources.nodes,
    // The cursor asks the node again at once, and then reports it as missing.
    (node) => Effect.orElseSucceed(searchNode(search, node), () => []),
    { concurrency: "unbounded" }
  )
  // While a log moves, two nodes have it.
  const logs = [...new Map(ofNodes.flat().map((one) => [one.log, one])).values()]
  for (const { end, log } of logs) position.move(log, end)
  let since = -Infinity
  for (let left = position.last; left > 0; left--) {
    let newest: typeof logs[number] | undefined
    const timeOf = (one: typeof newest) => one?.found[one.taken]?.[1] ?? -Infinity
    for (const one of logs) if (timeOf(one) > timeOf(newest)) newest = one
    const [offset, time] = newest?.found[newest.taken++] ?? []
    since = time ?? -Infinity
    if (newest === undefined || offset === undefined) break
    position.move(newest.log, offset)
  }
  // A gap may have had some of the last messages, so the reader has to pass it.
  for (const { gaps, log } of logs) {
    for (const [offset, time] of gaps) {
      if (time >= since && offset < (position.offsets.get(log) ?? 0)) position.move(log, offset)
    }
  }
  position.since = Math.max(0, Math.floor(since))
  position.last = 0
  position.changes++
})

/** The last `position.last` messages of each log of the node. */
export const searchNode = Effect.fnUntraced(function* (search: Search, node: string) {
  const { owner, position, sources, subject, until } = search
  const asker = { owner, node }
  const { logs } = yield* sources.ask(asker, "seek", { ...subject, since: forever, known: [] })
  return yield* Effect.forEach(logs, ({ log, origin = "", start: end }) =>
    Effect.gen(function* () {
      const found: Array<Entries[number]> = []
      const gaps: typeof found = []
      for (let before = end, seen = 0; before > 0 && found.length < position.last;) {
        // The steps grow while messages do not count.
        const count = Math.min(foundAtOnce, Math.max(position.last, seen) - found.length)
        const response = yield* sources.ask(asker, "last", { ...subject, log, before, until, count })
        found.push(...yield* delivered(search, node, log, response.found))
        gaps.push(...response.gaps ?? [])
        seen += response.found.length
        before = response.before
      }
      return { log, origin, end, found, gaps, taken: 0 }
    }))
})

/** Reads the messages of the entries, and leaves out those that the reader would not deliver. */
const delivered = Effect.fnUntraced(function* (search: Search, node: string, log: string, entries: Entries) {
  const { owner, delivers, sources, subject, until } = search
  if (delivers === undefined) return entries
  const refused = new Set<number>()
  const bytes = Math.min(sources.pageBytes, entries.length * usualItemBytes)
  for (let from = entries.at(-1)?.[0] ?? Infinity; from <= (entries[0]?.[0] ?? 0);) {
    const page = yield* sources.ask({ owner, node }, "read", { ...subject, log, from, until, bytes })
    const [items, clock] = [new Items(page.items), clockOfPage(page, search)]
    for (let at = 0; at < items.length; at = items.end(at + offsetBytes)) {
      if (!delivers(new StreamMessage(items, at + offsetBytes, clock))) refused.add(items.buffer.readDoubleLE(at))
    }
    from = page.isAtEnd ? Infinity : page.next
  }
  return entries.filter(([offset]) => !refused.has(offset))
})

/**
 * Finds where a reader goes on in the stream that has taken its topics over. It skips only messages that are older
 * than the last one of the former stream from the same node. `search` describes the reader at the end of that stream.
 */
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
