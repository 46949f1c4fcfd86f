// Reads the records of delayed messages back from the store, when they are due, shown or handed over.
import { Effect } from "effect"
import type { Engine, StoreFailure } from "../../store/Engine.ts"
import { delayedKind, type DelayedMessage } from "./DelayedMessage.ts"

const readsAtATime = 4

/** All ids have the same length, so no id lies between this key and the id. */
const keyBefore = (id: string): string => id.slice(0, -1) + String.fromCharCode(id.charCodeAt(id.length - 1) - 1)

/** Messages that arrived one after the other are usually neighbours in the store. */
const runsOf = (messages: ReadonlyArray<DelayedMessage>): ReadonlyArray<ReadonlyArray<DelayedMessage>> => {
  const runs: Array<Array<DelayedMessage>> = []
  for (const message of messages.toSorted((one, other) => one.arrival - other.arrival)) {
    const run = runs.at(-1)
    if (run?.at(-1)?.arrival === message.arrival - 1) run.push(message)
    else runs.push([message])
  }
  return runs
}

/** Returns the records by id. A record that the store has lost is missing. */
export const readDelayedRecords = Effect.fnUntraced(function* (
  engine: Pick<Engine, "readRecords">,
  messages: ReadonlyArray<DelayedMessage>
): Effect.fn.Return<ReadonlyMap<string, Uint8Array>, StoreFailure> {
  const records = new Map<string, Uint8Array>()
  const readRun = Effect.fnUntraced(function* (run: ReadonlyArray<DelayedMessage>) {
    const ids = new Set(run.map(({ id }) => id))
    let limit = ids.size
    for (const id of ids) {
      if (records.has(id)) continue
      const page = yield* engine.readRecords(delayedKind, keyBefore(id), limit)
      for (const { key, value } of page) if (ids.has(key)) records.set(key, value)
      limit = 1
    }
  })
  yield* Effect.forEach(runsOf(messages), readRun, { concurrency: readsAtATime, discard: true })
  return records
})
