// `emqttd ctl accounts`. A password is never printed.
import { Console, Effect } from "effect"
import { Argument, Command, Flag } from "effect/cli"
import { accountRoles } from "../../access/accounts/accountRoles.ts"
import { counted } from "../../base/std/text.ts"
import { askLine } from "../../base/terminal/askLine.ts"
import { choiceFlag, listFlags, namedArgument, onlyTenant, tenantFlag } from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { parseName } from "../../config/tenantNames.ts"
import { ask, askForPage, askSecret, inHelp, print } from "../ctl/subcommand.ts"
import { asksPerson, costLines, previewAndChange, previewFlags, previewIn, withResponse } from "../preview/ctl.ts"

const name = namedArgument("name", "The name of the account, such as ann or acme/ann")
const passwordSource = "The command asks for the password, or reads the first line of standard input"

const list = Command.make(
  "list",
  { ...listFlags, tenant: onlyTenant },
  (query) =>
    askForPage((api) => api.accounts.list({ query }), {
      field: "accounts",
      tenantAfter: 1,
      headings: ["ACCOUNT", "ROLE", "SINCE"],
      cells: ({ name, role, since }) => [plain(name), role, timeText(since)]
    })
).pipe(Command.withDescription("List the accounts with their roles"))

const add = Command.make("add", {
  name,
  tenant: tenantFlag("Limit the account to this tenant. It logs in as TENANT/NAME"),
  role: Flag.Literals("role", accountRoles).pipe(
    Flag.withDescription("Let the account do everything, or read"),
    Flag.withDefault("administrator")
  )
}, ({ name, role, tenant }) =>
  Effect.gen(function* () {
    const password = yield* askSecret(name)
    yield* ask((api) => api.accounts.add({ payload: { name, tenant, password, role } }))
    const added = parseName(name, tenant).full
    yield* print({ added }, () => [`added: ${plain(added)}`])
  })).pipe(
    Command.withDescription(`Add an account for the dashboard. ${passwordSource}.`),
    Command.withShortDescription("Add an account"),
    Command.withExamples([
      { command: "emqttd ctl accounts add ann" },
      { command: "emqttd ctl accounts add wall --role viewer < password.txt", description: "Add one in a script" }
    ])
  )

const password = Command.make("password", { name }, ({ name }) =>
  Effect.gen(function* () {
    const password = yield* askSecret(name)
    yield* ask((api) => api.accounts.password({ params: { name }, payload: { password } }))
    yield* print({ changed: name }, () => [`password changed: ${plain(name)}`])
  })).pipe(
    Command.withAlias("passwd"),
    Command.withDescription(`Set a new password, and end the logins of the account. ${passwordSource}.`),
    Command.withShortDescription("Set a new password, also for a forgotten one")
  )

const role = Command.make("role", {
  name,
  role: Argument.Literals("role", accountRoles).pipe(Argument.withDescription("administrator or viewer")),
  ...previewFlags
}, ({ name, role, ...flags }) =>
  Effect.gen(function* () {
    const done = yield* previewAndChange(
      flags,
      (query) =>
        ask((api) => previewIn(api.accounts.role({ params: { name }, payload: { role }, query, ...withResponse })))
    )
    if (done !== undefined) {
      yield* print({ changed: name, role, ...done }, () => [`${plain(name)}: ${role}`, ...costLines(done)])
    }
  })).pipe(Command.withDescription("Change the role of an account"))

/** A tenant's administrator may leave the tenant out of the name, and the creator of a key always has it. */
const keysOf = Effect.fnUntraced(function* (given: string) {
  const { accounts } = yield* ask((api) => api.accounts.list({ query: { search: given, limit: 1_000 } }))
  const account = accounts.find(({ name }) => name === given) ??
    accounts.find(({ name, tenant }) => name === parseName(given, tenant).full)
  const creator = `account ${account?.name ?? given}`
  const { keys, total } = yield* ask((api) => api.keys.list({ query: { created_by: creator } }))
  if (total === 0) return undefined
  const names = keys.map(({ name }) => plain(name)).join(", ") + (total > keys.length ? ", …" : "")
  return { creator, text: `${counted(total, "API key")} of ${creator} (${names})` }
})

const remove = Command.make("delete", {
  name,
  keys: choiceFlag(
    "keys",
    ["keep", "delete"],
    "Keep or delete the API keys that it has made (default: ask at a terminal, or keep)"
  ),
  ...previewFlags
}, ({ keys, name, ...flags }) =>
  Effect.gen(function* () {
    const made = keys === "keep" ? undefined : yield* keysOf(name)
    const asks = made !== undefined && keys === undefined && (yield* asksPerson(flags))
    const deletes = asks ? /^y/i.test((yield* askLine(`Also delete ${made.text}? [y/N] `)) ?? "") : keys === "delete"
    const done = yield* previewAndChange(flags, ({ confirm, dry_run }) => {
      const query = { keys: deletes ? "delete" as const : undefined, confirm, dry_run }
      return ask((api) => previewIn(api.accounts.remove({ params: { name }, query, ...withResponse })))
    })
    if (done === undefined) return
    yield* print(
      { deleted: name, ...done },
      () => [`deleted: ${plain(name)}`, ...deletes && made ? [`deleted: ${made.text}`] : [], ...costLines(done)]
    )
    if (made === undefined || deletes) return
    yield* Console.error(`emqttd: kept ${made.text}. To delete: emqttd ctl keys delete-created-by "${made.creator}"`)
  })).pipe(Command.withAlias("remove"), Command.withDescription("Delete an account, and end its logins"))

export const accountsCommand = Command.make("accounts").pipe(
  Command.withDescription("Manage the accounts with which people log in to the dashboard"),
  Command.withSubcommands([list, add, password, role, remove]),
  inHelp("Access", 4)
)
