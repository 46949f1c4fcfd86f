// `emqttd ctl accounts`. A password is never printed.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { accountRoles } from "../../access/accounts/accountRoles.ts"
import { listFlags, namedArgument, onlyTenant, tenantFlag } from "../../base/terminal/flags.ts"
import { plain, timeText } from "../../base/terminal/render.ts"
import { parseName } from "../../config/tenantNames.ts"
import { ask, askForPage, askSecret, inHelp, print } from "../ctl/subcommand.ts"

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

const remove = Command.make("delete", { name }, ({ name }) =>
  Effect.gen(function* () {
    yield* ask((api) => api.accounts.remove({ params: { name } }))
    yield* print({ deleted: name }, () => [`deleted: ${plain(name)}`])
  })).pipe(Command.withAlias("remove"), Command.withDescription("Delete an account, and end its logins"))

export const accountsCommand = Command.make("accounts").pipe(
  Command.withDescription("Manage the accounts with which people log in to the dashboard"),
  Command.withSubcommands([list, add, password, remove]),
  inHelp("Access", 4)
)
