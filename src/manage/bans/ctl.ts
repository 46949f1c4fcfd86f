// `emqttd ctl bans`.
import { Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { listFlags, namedArgument, readLifetime, sortFlag, textFlag } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, askForPage, inHelp, print } from "../ctl/subcommand.ts"
import { costLines, previewAndChange, previewFlags } from "../preview/ctl.ts"
import type { Ban } from "./api.ts"

/** The command line has shorter words for the kinds of bans than the API. */
const kindOf = { client: "client_id", user: "user_name", address: "address" } as const
const wordOf = { client_id: "client", user_name: "user", address: "address" } as const

const word = Argument.Literals("kind", Object.values(wordOf)).pipe(
  Argument.withDescription("Whether the value is a client id, a user name or an address")
)
const value = namedArgument("value", "The client id, the user name, the IP address, or a network as in 10.0.0.0/8")

const tenant = textFlag("tenant", "TENANT", "The client id or the user name is that within this tenant")

const valueText = ({ tenant, value }: Pick<Ban, "tenant" | "value">): string =>
  plain(tenant === undefined ? value : `${value} (tenant ${tenant})`)

const untilText = ({ until }: Ban): string => until === null ? "for ever" : `until ${new Date(until).toISOString()}`

const list = Command.make(
  "list",
  { ...listFlags, sort: sortFlag(["since", "value"]) },
  (query) =>
    askForPage((api) => api.bans.list({ query }), {
      field: "bans",
      headings: ["KIND", "VALUE", "ENDS", "BY", "REASON"],
      cells: (ban) => [wordOf[ban.kind], valueText(ban), untilText(ban), ban.by, plain(ban.reason)]
    })
).pipe(Command.withDescription("List the bans with their end, origin and reason"))

const durations = '"30m", "12h" or "7d"'

const add = Command.make("add", {
  word,
  value,
  tenant,
  lifetime: textFlag(
    "for",
    "DURATION",
    `End the ban after this time, as in ${durations} (default: when you remove it)`
  ),
  reason: Flag.String("reason").pipe(
    Flag.withMetavar("TEXT"),
    Flag.withDescription("Note the reason. `bans list` shows it; clients do not get it."),
    Flag.withDefault("")
  ),
  ...previewFlags
}, ({ lifetime, reason, tenant, value, word, ...flags }) =>
  Effect.gen(function* () {
    const payload = {
      kind: kindOf[word],
      value,
      tenant,
      reason,
      milliseconds: yield* readLifetime(lifetime, durations)
    }
    const ban = yield* previewAndChange(flags, ({ confirm, dry_run }) =>
      ask((api) => api.bans.add({ payload, query: { confirm, dry_run } })))
    if (ban) {
      yield* print(ban, () => [`banned: ${word} ${valueText(ban)}, ${untilText(ban)}`, ...costLines(ban)])
    }
  })).pipe(
    Command.withDescription(
      "Ban clients. The broker disconnects them (see bans.drop_connected) and refuses their next CONNECT with 0x8A."
    ),
    Command.withShortDescription("Ban clients by client id, user name or address"),
    Command.withExamples([
      { command: "emqttd ctl bans add client meter-17 --for 1h --reason 'floods'" },
      { command: "emqttd ctl bans add address 203.0.113.0/24", description: "Ban a network until you remove the ban" }
    ])
  )

const remove = Command.make("remove", { word, value, tenant }, ({ tenant, value, word }) =>
  Effect.gen(function* () {
    const query = { kind: kindOf[word], value, tenant }
    yield* ask((api) => api.bans.remove({ query }))
    yield* print({ removed: query }, () => [`ban removed: ${word} ${valueText(query)}`])
  })).pipe(Command.withDescription("Remove a ban"))

export const bansCommand = Command.make("bans").pipe(
  Command.withDescription("Refuse clients by client id, user name or address"),
  Command.withSubcommands([list, add, remove]),
  inHelp("Access", 3)
)
