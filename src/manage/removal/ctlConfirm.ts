// The dialogue of `emqttd ctl tenants remove` and `emqttd ctl users delete --purge`.
import { Console, Effect, Record } from "effect"
import { askLine, hasPerson } from "../../base/terminal/askLine.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import type { ApiCall } from "../ctl/NodeClient.ts"
import { ask, askAndPrint, print, printsJson, wrongUsage } from "../ctl/subcommand.ts"
import type { PreviewFlags } from "../preview/ctl.ts"
import { costsHaveGrown } from "../preview/Preview.ts"
import type { RemovalPreview, Removed } from "./api.ts"
import { hasGrown, items } from "./items.ts"

/** The kinds that a removal has found, with their counts. */
export const countRows = ({ counts }: RemovalPreview): ReadonlyArray<readonly [string, string]> =>
  Record.toEntries(items).flatMap(([item, { noun }]) =>
    counts[item] === undefined ? [] : [[noun, `${counts[item]}`] as const]
  )

const previewLines = (preview: RemovalPreview): ReadonlyArray<string> => [
  `the removal of ${plain(preview.name)} deletes${countRows(preview).length === 0 ? " no data" : ":"}`,
  ...aligned(countRows(preview)).map((line) => `  ${line}`),
  ...(preview.missing ?? []).map(({ node, reason }) => plain(`Warning: the counts lack ${node}: ${reason}`))
]

const removedLines = ({ name, pending }: Removed): ReadonlyArray<string> =>
  [`removed: ${name}`, ...pending.map(({ node, reason }) => `${node} finishes the removal by itself: ${reason}`)].map(
    plain
  )

export const confirmRemoval = Effect.fnUntraced(function* <E, F>(
  { isConfirmed, isDryRun }: PreviewFlags,
  preview: ApiCall<RemovalPreview, E>,
  remove: (confirm: string) => ApiCall<Removed, F>,
  notes: ReadonlyArray<string> = []
) {
  let found = yield* ask(preview)
  const isJson = yield* printsJson
  if (isDryRun || !isConfirmed || !isJson) yield* print(found, (one) => [...previewLines(one), ...notes])
  if (isDryRun) return
  while (!isConfirmed) {
    if (!hasPerson() || isJson) return yield* wrongUsage("nothing was removed. Add --yes to go on.")
    const answer = yield* askLine(`This cannot be undone. Type ${plain(found.name)} to go on: `)
    if (answer !== found.name) return yield* Console.log("nothing was removed")
    const present = yield* ask(preview)
    if (!hasGrown(found.counts, present.counts)) break
    found = present
    yield* print(found, (one) => [costsHaveGrown, ...previewLines(one)])
  }
  yield* askAndPrint(remove(found.confirm), removedLines)
})
