// Keeps the dead letters within `dead_letters.max_size`. Small parts go as a whole. Of a large one only the oldest
// letters go, so that a queue that is a little too long is not lost.
import { Effect } from "effect"
import { storedSizeOf } from "../../broker/session/outgoing/queueCapacity.ts"
import { type DeadLetters, lowWatermark } from "./DeadLetters.ts"
import { endOf, type Part, start } from "./Entry.ts"
import { inOrderOfGivingWay } from "./givingWay.ts"
import { exclusively, walk } from "./walk.ts"

const cause = "they took more than dead_letters.max_size allows"
const pageSize = 1_024

const shorten = (letters: DeadLetters, part: Part, keptBytes: number) =>
  walk(letters, part.entry, {
    after: [part.at, part.number, start[2]],
    until: endOf(part),
    pageSize,
    maxMillis: Infinity,
    take: (page) =>
      Effect.sync(() => {
        let count = 0
        for (; count < page.length && letters.bytes > keptBytes; count++) {
          letters.delete(part, page.slice(count, count + 1))
        }
        letters.reportDisplaced(part.entry, count, cause)
        return letters.bytes > keptBytes ? undefined : count
      })
  })

/** Fails if the store cannot be read, or if a request is changing the letters. A later call goes on. */
export const keepSize = Effect.fnUntraced(function* (letters: DeadLetters) {
  while (letters.bytes > letters.maxBytes()) {
    const [before, keptBytes] = [letters.bytes, lowWatermark * letters.maxBytes()]
    const parts = inOrderOfGivingWay(letters.parts, storedSizeOf)
    let left = before
    const firstKept = parts.findIndex((part) => (left -= storedSizeOf(part)) < keptBytes)
    letters.displace(firstKept < 0 ? parts : parts.slice(0, firstKept), cause)
    const large = parts[firstKept]
    if (large !== undefined) yield* exclusively(large.entry, shorten(letters, large, keptBytes))
    if (letters.bytes === before) return
  }
})
