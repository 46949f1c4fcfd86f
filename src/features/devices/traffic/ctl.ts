// `emqttd ctl traffic`.
import { Console, Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import {
  choiceFlag,
  csvFlags,
  listFlags,
  onlyTenant,
  sortFlag,
  tenantOfClient,
  textFlag
} from "../../../base/terminal/flags.ts"
import { aligned, bytesText, plain } from "../../../base/terminal/render.ts"
import { trafficSorts } from "../../../manage/clients/trafficSorts.ts"
import type { Missing } from "../../../manage/combining.ts"
import { ask, inHelp, nodeClient, print, printPage } from "../../../manage/ctl/subcommand.ts"
import { clientId } from "../ctlShow.ts"
import type { PeriodTraffic, TrafficPage } from "./api.ts"

const selection = {
  tenant: onlyTenant,
  period: textFlag("period", "DAY|MONTH", "A day or month in UTC, as in 2026-03-31 or 2026-03 (default: this month)")
}

const headings = ["PERIOD", "BYTES IN", "BYTES OUT", "MESSAGES IN", "MESSAGES OUT"]

const cellsOf = (row: PeriodTraffic): ReadonlyArray<string> => [
  plain(row.period),
  bytesText(row.bytes_in),
  bytesText(row.bytes_out),
  String(row.messages_in),
  String(row.messages_out)
]

/** No script may take sums for complete that lack a node. */
const failIfMissing = (missing: ReadonlyArray<Missing> = []) => {
  const reasons = [...new Set(missing.map(({ node, reason }) => plain(`${node}: ${reason}`)))].join("; ")
  return reasons === "" ? Effect.void : exitWith(ExitCode.Refused, [`emqttd: the traffic is incomplete (${reasons})`])
}

const list = Command.make(
  "list",
  {
    ...listFlags,
    ...selection,
    sort: sortFlag([...trafficSorts, "client_id"]),
    order: choiceFlag(
      "order",
      ["asc", "desc"],
      "Show the lowest or the highest first (default: desc, asc for client_id)"
    )
  },
  Effect.fnUntraced(function* (query) {
    const page = yield* ask((api) => api.traffic.list({ query }))
    yield* printPage({ ...page, rows: page.traffic }, {
      field: "traffic",
      noun: "devices",
      tenantAfter: 1,
      headings: ["CLIENT ID", "NAME", ...headings],
      cells: (row) => [plain(row.client_id || "(others)"), plain(row.display_name || "-"), ...cellsOf(row)]
    })
    yield* failIfMissing(page.missing)
  })
).pipe(
  Command.withDescription("Rank the devices by their bytes or messages in a day or month"),
  Command.withExamples([{ command: "emqttd ctl traffic list --limit 10", description: "Find who uses the most data" }])
)

const show = Command.make(
  "show",
  { clientId, tenant: tenantOfClient },
  Effect.fnUntraced(function* ({ tenant, ...params }) {
    const history = yield* ask((api) => api.traffic.show({ params, query: { tenant } }))
    yield* print(history, ({ days, months }) => aligned([headings, ...[...months, ...days].map(cellsOf)]))
    yield* failIfMissing(history.missing)
  })
).pipe(
  Command.withDescription("Show the traffic of a device in each month and day"),
  Command.withExamples([{ command: "emqttd ctl traffic show meter-17" }])
)

const exportCommand = Command.make(
  "export",
  { ...selection, ...csvFlags },
  Effect.fnUntraced(function* ({ bom, period, separator, tenant }) {
    const { csvHead, csvLines } = yield* Effect.promise(() => import("./trafficCsv.ts"))
    const node = yield* nodeClient
    const missing: Array<Missing> = []
    for (let after: string | null | undefined, head = csvHead(bom, separator); after !== null; head = "") {
      const query = { period, tenant, sort: "client_id", limit: 10_000, after } as const
      const page: TrafficPage = yield* node.ask((api) => api.traffic.list({ query }))
      const text = head + csvLines(page.traffic, separator)
      if (text !== "") yield* Console.log(text.slice(0, -1))
      missing.push(...page.missing ?? [])
      // The month may end between two pages.
      period ??= page.traffic[0]?.period
      after = page.next ?? null
    }
    yield* failIfMissing(missing)
  })
).pipe(
  Command.withDescription("Print the traffic of all devices in a day or month as CSV"),
  Command.withExamples([{ command: "emqttd ctl traffic export --period 2026-03 > march.csv" }])
)

export const trafficCommand = Command.make("traffic").pipe(
  Command.withDescription("Find the devices that use the most data, by day and month"),
  Command.withSubcommands([list, show, exportCommand]),
  inHelp("Clients", 4.7)
)
