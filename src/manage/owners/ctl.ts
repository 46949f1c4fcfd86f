// `emqttd ctl owners`.
import { Effect } from "effect"
import { Command } from "effect/cli"
import { numberFlag, optionalArgument, sortFlag } from "../../base/terminal/flags.ts"
import { aligned, bytesText, plain } from "../../base/terminal/render.ts"
import { ask, inHelp, print } from "../ctl/subcommand.ts"
import { defaultLimit, withinLimit } from "../pages.ts"
import { amountNames } from "./amounts.ts"
import type { Owners } from "./api.ts"

const shownByDefault = 20

/** Columns that have only zeros are left out. */
const ownerLines = ({ owners, sort, truncated }: Owners): ReadonlyArray<string> => {
  const names = amountNames.filter((name) => name === sort || owners.some((row) => row[name] > 0))
  return [
    ...aligned([
      ["OWNER", ...names.map((name) => name.toUpperCase())],
      ...owners.map((row) => [
        plain(row.owner) || "(none)",
        ...names.map((name) => name.endsWith("_bytes") ? bytesText(row[name]) : String(row[name]))
      ])
    ]),
    ...truncated ? ["there are more owners: use --limit or --sort"] : []
  ]
}

export const ownersCommand = Command.make("owners", {
  owner: optionalArgument(
    "owner",
    "Only this owner: 'tenant NAME', 'user NAME', 'key NAME', 'listener NAME' or 'address ADDRESS'"
  ),
  sort: sortFlag(amountNames),
  limit: numberFlag("limit", "N", "Show at most this many owners (default 20, at most 10,000)")
}, (flags) =>
  Effect.gen(function* () {
    const limit = withinLimit(flags.limit, shownByDefault)
    // An owner may be large only in the sum of all nodes. So each node has to list more than is shown.
    const all = yield* ask((api) => api.owners.list({ query: { ...flags, limit: Math.max(limit, defaultLimit) } }))
    const truncated = all.truncated || all.owners.length > limit
    yield* print({ ...all, limit, truncated, owners: all.owners.slice(0, limit) }, ownerLines)
  })).pipe(
    Command.withDescription("List the users, keys and addresses that hold the most"),
    Command.withExamples([
      { command: "emqttd ctl owners --sort queued_bytes" },
      { command: "emqttd ctl owners 'user ann'" }
    ]),
    inHelp("Clients", 4)
  )
