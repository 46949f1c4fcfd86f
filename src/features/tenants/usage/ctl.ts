// `emqttd ctl usage`.
import { Console, Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { csvFlags, textFlag } from "../../../base/terminal/flags.ts"
import { aligned, bytesText, plain } from "../../../base/terminal/render.ts"
import { inHelp, nodeClient, print } from "../../../manage/ctl/subcommand.ts"
import type { UsagePage, UsageQuery } from "./api.ts"

const selection = {
  tenant: textFlag("tenant", "NAME", "Only this tenant, and removed tenants of this name"),
  from: textFlag("from", "DAY", "The first day in UTC, as in 2026-03-01 (default: the first of the month)"),
  until: textFlag("until", "DAY", "The last day in UTC")
}

/** Gives each page to `take`, then runs `end`. Fails at last if the sums lack a node, so that no script bills them. */
const eachPage = Effect.fnUntraced(function* <R>(
  query: UsageQuery,
  take: (page: UsagePage) => Effect.Effect<unknown>,
  end: Effect.Effect<void, never, R>
) {
  const node = yield* nodeClient
  const missing = new Map<string, string>()
  for (let { from }: { from?: string | null | undefined } = query; from !== null;) {
    const range = { ...query, from }
    const page: UsagePage = yield* node.ask((api) => api.usage.list({ query: range }))
    for (const one of page.missing ?? []) missing.set(one.node, one.reason)
    yield* take(page)
    from = page.next
  }
  yield* end
  if (missing.size === 0) return
  const reasons = Array.from(missing, ([name, reason]) => plain(name === "" ? reason : `${name}: ${reason}`))
  return yield* exitWith(ExitCode.Refused, [`emqttd: the usage is incomplete (${reasons.join("; ")})`])
})

const usageLines = ({ usage }: Pick<UsagePage, "usage">): ReadonlyArray<string> =>
  aligned([
    [
      "DAY",
      "TENANT",
      "MESSAGES_IN",
      "MESSAGES_OUT",
      "BYTES_IN",
      "BYTES_OUT",
      "CONNECTS",
      "PEAK_CONNECTIONS",
      "STORED",
      "PACKET_BYTES_IN",
      "PACKET_BYTES_OUT"
    ],
    ...usage.map((row) => [
      plain(row.day),
      plain(row.tenant) + (row.removed ? " (removed)" : ""),
      String(row.messages_in),
      String(row.messages_out),
      bytesText(row.bytes_in),
      bytesText(row.bytes_out),
      String(row.connects),
      String(row.peak_connections),
      bytesText(row.stored_bytes),
      bytesText(row.packet_bytes_in),
      bytesText(row.packet_bytes_out)
    ])
  ])

const list = Command.make("list", selection, (query) => {
  const pages: Array<UsagePage> = []
  const all = () => ({ usage: pages.flatMap(({ usage }) => usage), complete: pages.every(({ complete }) => complete) })
  return eachPage(query, (page) => Effect.sync(() => pages.push(page)), Effect.suspend(() => print(all(), usageLines)))
}).pipe(
  Command.withDescription("List the daily usage of tenants"),
  Command.withExamples([{ command: "emqttd ctl usage list --tenant acme" }])
)

const exportCommand = Command.make(
  "export",
  { ...selection, ...csvFlags },
  Effect.fnUntraced(function* ({ bom, separator, ...query }) {
    const { csvHead, csvLines } = yield* Effect.promise(() => import("./usageCsv.ts"))
    let head = csvHead(bom, separator)
    yield* eachPage(query, (page) => {
      const text = head + csvLines(page, separator)
      head = ""
      return text === "" ? Effect.void : Console.log(text.slice(0, -1))
    }, Effect.void)
  })
).pipe(
  Command.withDescription("Print the daily usage of tenants as CSV"),
  Command.withExamples([{ command: "emqttd ctl usage export --from 2026-03-01 --until 2026-03-31 > march.csv" }])
)

export const usageCommand = Command.make("usage").pipe(
  Command.withDescription("List and export the daily usage of tenants, for billing"),
  Command.withSubcommands([list, exportCommand]),
  inHelp("Clients", 5)
)
