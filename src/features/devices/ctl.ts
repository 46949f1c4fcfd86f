// `emqttd ctl devices`.
import { Console, Effect } from "effect"
import { Command } from "effect/cli"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import {
  choiceFlag,
  csvFlags,
  listFlags,
  onlyTenant,
  sortFlag,
  switchFlag,
  tenantOfClient,
  textFlag
} from "../../base/terminal/flags.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { ask, askAndPrint, inHelp, nodeClient, print, wrongUsage } from "../../manage/ctl/subcommand.ts"
import type { DeviceRow, DevicesPage } from "./api.ts"
import { printDevices } from "./printDevices.ts"
import { removeCommand } from "./ctlRemove.ts"
import { clientId, showCommand, when } from "./ctlShow.ts"
import { importCommand } from "./onboarding/ctlImport.ts"
import { states, stateText } from "./state/causes.ts"

const filters = {
  tenant: onlyTenant,
  search: textFlag("search", "TEXT", "Show only devices with this text in their id, name, tags, note, user or address"),
  status: choiceFlag("status", states, "Show only devices in this state"),
  state: choiceFlag(
    "state",
    ["online", "silent", "offline", "refused"],
    "Like --status, but offline includes never connected, and flapping and maintenance do not count"
  ),
  tag: textFlag("tag", "TAG", "Show only devices with this tag")
}

/** The exact reason stands in for a cause that is unknown. */
const reasonOf = ({ cause, cause_text, disconnect_reason, refusal_reason, state }: DeviceRow): string | null =>
  cause !== "unknown"
    ? cause_text
    : state === "refused"
    ? refusal_reason
    : state === "offline"
    ? disconnect_reason
    : null

const list = Command.make("list", {
  ...listFlags,
  ...filters,
  sort: sortFlag(["client_id", "name", "last_seen", "first_seen"]),
  all: switchFlag("all", "Also show each client id that came only once")
}, (query) =>
  printDevices(query, {
    field: "devices",
    tenantAfter: 1,
    headings: ["CLIENT ID", "NAME", "STATE", "LAST SEEN", "TAGS", "REASON"],
    cells: (device) => [
      plain(device.client_id),
      plain(device.display_name || device.reported_name || "-"),
      stateText(device.status),
      when(device.last_seen_at),
      plain(device.tags.join(",") || "-"),
      plain(reasonOf(device) ?? "-")
    ]
  })).pipe(
    Command.withDescription(
      "List the devices with their states. Failures come first, unless you give --sort, --order or --json."
    ),
    Command.withShortDescription("List the devices, also the offline ones, and when each was last seen"),
    Command.withExamples([
      {
        command: "emqttd ctl devices list --state offline --sort last_seen --order desc",
        description: "Find the devices that have stopped lately"
      },
      {
        command: "emqttd ctl devices list --state online --sort last_seen",
        description: "Find the connected devices that send nothing"
      }
    ])
  )

const count = Command.make(
  "count",
  { tenant: filters.tenant, search: filters.search, tag: filters.tag },
  (filter) =>
    askAndPrint(
      (api) => api.devices.counts({ query: { ...filter, one_time: "hide" } }),
      ({ counts }) => aligned(states.map((state) => [stateText(state), String(counts[state] ?? 0)]))
    )
).pipe(Command.withDescription("Count the devices in each state, without the ids that came only once"))

const set = Command.make(
  "set",
  {
    clientId,
    tenant: tenantOfClient,
    display_name: textFlag("name", "TEXT", "The display name"),
    tags: textFlag("tags", "TAG,TAG", "All tags of the device, separated by commas"),
    note: textFlag("note", "TEXT", "The note")
  },
  Effect.fnUntraced(function* ({ clientId, display_name, note, tags, tenant }) {
    if ((display_name ?? tags ?? note) === undefined) return yield* wrongUsage("give --name, --tags or --note")
    const payload = { display_name, note, tags: tags?.split(",").map((tag) => tag.trim()).filter((tag) => tag !== "") }
    yield* ask((api) => api.devices.set({ params: { clientId }, query: { tenant }, payload }))
    yield* print({ changed: clientId }, () => [`changed: ${plain(clientId)}`])
  })
).pipe(
  Command.withDescription(
    "Set the display name, tags or note of a device. An empty value removes it. A device with any of them never expires."
  ),
  Command.withShortDescription("Set the display name, tags or note of a device"),
  Command.withExamples([{ command: `emqttd ctl devices set meter-17 --name "Boiler room" --tags cellar,heat` }])
)

const exportCommand = Command.make(
  "export",
  { ...filters, ...csvFlags },
  Effect.fnUntraced(function* ({ bom, separator, ...filter }) {
    const { csvHead, csvLines } = yield* Effect.promise(() => import("./deviceCsv.ts"))
    const node = yield* nodeClient
    // The principal of a tenant may not list the tenants.
    const hasTenants = yield* node.ask((api) =>
      api.tenants.list({ query: { limit: 0 } }).pipe(
        Effect.match({ onSuccess: ({ total }) => total > 0, onFailure: () => false })
      )
    )
    let head = csvHead(bom, separator, hasTenants)
    let isComplete = true
    for (let after: string | null | undefined; after !== null;) {
      const query = { ...filter, limit: 10_000, after }
      const page: DevicesPage = yield* node.ask((api) => api.devices.list({ query }))
      const text = head + csvLines(page.devices, separator, hasTenants)
      if (text !== "") yield* Console.log(text.slice(0, -1))
      isComplete &&= (page.missing?.length ?? 0) + node.missingWorkers.length === 0
      head = ""
      after = page.next ?? null
    }
    if (isComplete) return
    return yield* exitWith(ExitCode.Refused, ["emqttd: the export is incomplete, because not all nodes have responded"])
  })
).pipe(
  Command.withDescription("Print all devices as CSV, for a spreadsheet"),
  Command.withExamples([{ command: "emqttd ctl devices export --bom > devices.csv" }])
)

export const devicesCommand = Command.make("devices").pipe(
  Command.withDescription("Find missing devices, and name, tag, export and remove devices"),
  Command.withSubcommands([list, count, showCommand, set, exportCommand, importCommand, removeCommand]),
  inHelp("Clients", 0)
)
