// The server fails a whole statement if it finds one value corrupted. This shows such a chunk or message as damaged
// bytes instead, which the LogStore reports and removes. Otherwise checkpoints would fail, and the log would fill up.
import { Effect } from "effect"
import { kindOf } from "./failures.ts"
import { type PgQueueTables, unreadable } from "./queueTables.ts"
import type { PgStep, Query } from "./sql.ts"

export const aroundUnreadable = (
  tables: PgQueueTables,
  query: Query,
  isInTransaction: () => boolean
): PgQueueTables => {
  /** Returns undefined if the server finds damage. The savepoint lets a transaction go on then. */
  const attempt = Effect.fnUntraced(function* <A>(read: PgStep<A>) {
    const savepoint = (verb: string) => isInTransaction() ? query(`${verb} SAVEPOINT reading`) : Effect.void
    yield* savepoint("")
    const result = yield* Effect.catchIf(
      read,
      (error) => (error._tag === "StoreFailure" ? error.kind : kindOf(error)) === "damaged",
      () => Effect.as(savepoint("ROLLBACK TO"), undefined)
    )
    yield* savepoint("RELEASE")
    return result
  })

  /** Reads all keys at once, or else each by itself. */
  const readEach = Effect.fnUntraced(function* <Key, Item>(
    keys: ReadonlyArray<Key>,
    read: (keys: ReadonlyArray<Key>) => PgStep<Iterable<Item>>,
    instead: (key: Key) => Item
  ) {
    const all = yield* attempt(read(keys))
    if (all !== undefined) return [...all]
    const items: Array<Item> = []
    for (const key of keys) items.push(...(yield* attempt(read([key]))) ?? [instead(key)])
    return items
  })

  return {
    ...tables,
    readChunks: (heads) => readEach(heads, tables.readChunks, () => unreadable),
    readMessages: (numbers) =>
      Effect.map(
        readEach(numbers, tables.readMessages, (number): [number, Uint8Array] => [number, unreadable]),
        (entries) => new Map(entries)
      )
  }
}
