// The value `as_of` of a preview, with which a deletion spares all that has come later. It has a mark of each node, so
// the clocks of the nodes need not agree. A mark is a list of numbers, such as a time on that node's clock.
import { Effect } from "effect"
import { Buffer } from "node:buffer"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { Invalid, refuse } from "../errors.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { Cost, DeletionQuery } from "./schemas.ts"
import { previewOf } from "./Preview.ts"

const readMark = Effect.fnUntraced(function* (name: string, text: string) {
  for (const part of text.split(".")) {
    const read = readRoundedJson(Buffer.from(part, "base64url").toString())
    const [node, ...numbers]: ReadonlyArray<unknown> = Array.isArray(read) ? read : []
    if (numbers.length === 0 || !numbers.every(Number.isFinite)) {
      return yield* new Invalid({ message: "as_of: expected the value of as_of in a preview" })
    }
    if (node === name) return numbers.map(Number)
  }
  return yield* refuse(`the preview has not counted what ${name} has, so nothing was deleted there. Start again.`)
})

/** `present` is the mark of this moment. The mark of the result is empty for a deletion that spares nothing. */
export const deletionOf = Effect.fnUntraced(
  function* (node: Parts<"currentSettings">, { as_of, dry_run }: DeletionQuery, present: ReadonlyArray<number>) {
    const [name, isDryRun] = [nodeName(node), dry_run === "true"]
    const mark: ReadonlyArray<number> = as_of !== undefined ? yield* readMark(name, as_of) : isDryRun ? present : []
    const own = isDryRun ? Buffer.from(JSON.stringify([name, ...mark])).toString("base64url") : undefined
    return { isDryRun, mark, preview: (...costs: ReadonlyArray<Cost>) => previewOf(costs, { as_of: own }) }
  }
)

/** The mark for dead letters, which have the times at which they were refused. */
export const latestOf = (letters: ReadonlyArray<{ readonly at: number }>): ReadonlyArray<number> => [
  letters.reduce((latest, { at }) => Math.max(latest, at), 0)
]
