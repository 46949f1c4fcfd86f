// `emqttd ctl users`: the users in the node's store.
// Only a generated password is printed, once.
import { Array, Effect, Option } from "effect"
import { Command } from "effect/cli"
import { nameError } from "../../access/users/nameError.ts"
import { isDotName } from "../../base/platform/isDotName.ts"
import { hasPerson } from "../../base/terminal/askLine.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { choiceFlag, namedArgument, numberFlag, onlyTenant, switchFlag, textFlag } from "../../base/terminal/flags.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { readNames } from "../../base/terminal/readNames.ts"
import { aligned, plain } from "../../base/terminal/render.ts"
import { parseName } from "../../config/tenantNames.ts"
import { enableCommand, enableFlag, offerActivation } from "../activation/ctl.ts"
import { ask, askAndPrint, askSecret, inHelp, nodeClient, print, wrongUsage } from "../ctl/subcommand.ts"
import { declareIf, leakedFlag, stoppedLines } from "../leaks/ctl.ts"
import { costLines, previewAndChange, previewFlags, previewIn, withResponse } from "../preview/ctl.ts"
import { confirmRemoval, countRows } from "../removal/ctlConfirm.ts"
import { toEnableAll, toEnableOne } from "./advice.ts"
import type { UsersPage, UsersToGenerate, UserWithPassword } from "./api.ts"
import { maxGeneratedUsers } from "./maxGeneratedUsers.ts"

const nameText = "The user name (or the client id, if auth_users.key says so)"
const name = namedArgument("name", `${nameText}. For the user of a tenant: TENANT/NAME`)
const kick = switchFlag("kick", "Also disconnect the clients of this user")
const generate = switchFlag("generate", "Make a random password and print it once. Devices log in much faster with it")

/** A table would hide spaces at the ends of a name. */
const listedName = (name: string): string => plain(name).replace(/^ | $/g, "\\u0020")

const userLines = ({ total, users }: UsersPage): ReadonlyArray<string> => {
  const columns = users.some((user) => user.disabled || user.client_id !== undefined) ? 5 : 3
  const rows = [
    ["USER", "SUPERUSER", "SCRAM", "DISABLED", "CLIENT ID"],
    ...users.map(({ client_id = "-", disabled, name, scram, superuser }) => [
      listedName(name),
      superuser ? "yes" : "no",
      scram.join(" ") || "-",
      disabled ? "yes" : "no",
      listedName(client_id)
    ])
  ]
  return [
    ...(users.length === 0 ? ["no users"] : aligned(rows.map((row) => row.slice(0, columns)))),
    ...(total > users.length ? [`${users.length} of ${total} users`] : [])
  ]
}

const list = Command.make("list", {
  tenant: onlyTenant,
  limit: numberFlag("limit", "N", "Show at most this many users (default 1,000, at most 10,000)"),
  after: textFlag("after", "NAME", "Start after this user name"),
  search: textFlag("search", "TEXT", "Show only names that contain this text, in any letter case")
}, (query) => askAndPrint((api) => api.users.list({ query }), userLines)).pipe(
  Command.withDescription("List the users in the node's store by name")
)

const passwordSource =
  "Without --generate, the command asks for the password, or reads the first line of standard input"

/** Where some users have own topics, a device without the flag is probably a mistake. A back end is not. */
const noteWideRights = Effect.fnUntraced(function* (name: string) {
  // The key of a tenant may not read the access rules.
  const { rules } = yield* ask((api) => Effect.orElseSucceed(api.rules.page({ query: {} }), () => ({ rules: [] })))
  const [other] = rules.flatMap(({ rule: { client, effect, topics, user = client } }) =>
    effect === "allow" && typeof user === "string" && user !== name && /^%[uc]\/#$/.test(String(topics)) ? user : []
  )
  if (other === undefined) return
  const query = { action: "publish", topic: `${other}/x`, user_name: name, client_id: name } as const
  if (!(yield* ask((api) => api.rules.test({ query }))).allowed) return
  printNotice(
    `${plain(name)} may also use the own topics of other users, such as ${plain(other)}/#. ` +
      "If it is a device, delete it and add it with --own-topics, or limit it with: emqttd ctl acl add"
  )
})

const printPasswords = Effect.fnUntraced(function* (response: object, users: ReadonlyArray<UserWithPassword>) {
  yield* print(response, () => users.map(({ name, password }) => `${plain(name)}:${password}`))
  printNotice(`Copy the password${users.length === 1 ? "" : "s"} now. The broker keeps only a hash.`)
})

/** If a request fails, the users of the earlier ones exist. So their passwords are printed in any case. */
const addGenerated = ({ names, ...options }: UsersToGenerate) => {
  const users: Array<UserWithPassword> = []
  return Effect.forEach(Array.chunksOf(names, maxGeneratedUsers), (names) =>
    Effect.map(
      ask((api) => api.users.generate({ payload: { names, ...options } })),
      (added) => users.push(...added.users)
    )).pipe(Effect.ensuring(Effect.suspend(() => users.length === 0 ? Effect.void : printPasswords({ users }, users))))
}

/** Returns undefined if the person at the terminal wants a generated password. */
const askSecretOrGenerate = Effect.fnUntraced(function* (name: string) {
  if (process.stdin.isTTY !== true || name === "-") return yield* askSecret(name)
  yield* nodeClient
  printNotice("Leave the password empty to get a generated one. Devices log in much faster with it.")
  return (yield* askSecret(name, true)) || undefined
})

const add = Command.make("add", {
  name: namedArgument("name", nameText),
  generate,
  superuser: switchFlag("superuser", "Allow this user everything: no access rule applies"),
  ownTopics: switchFlag("own-topics", "Limit this user to the topics NAME/#. Users without a limit can use them too"),
  tenant: textFlag("tenant", "TENANT", "Add the user to this tenant. It logs in as TENANT/NAME"),
  enable: enableFlag
}, ({ enable, generate, name, ownTopics, superuser, tenant }) =>
  Effect.gen(function* () {
    const noteRights = (added = "") =>
      ownTopics || superuser || tenant !== undefined ? Effect.void : noteWideRights(added)
    const password = generate ? undefined : yield* askSecretOrGenerate(name)
    if (password === undefined) {
      if (ownTopics && name === "-") {
        return yield* wrongUsage(`--own-topics takes one name. For many users, add one access rule that allows "%u/#".`)
      }
      const names = yield* Effect.andThen(nodeClient, readNames(name, nameError))
      if (ownTopics) yield* offerActivation("rules", enable)
      yield* addGenerated({ names, superuser, own_topics: ownTopics, tenant })
      yield* noteRights(names[0])
      return yield* offerActivation("users", enable, tenant)
    }
    if (ownTopics) yield* offerActivation("rules", enable)
    yield* ask((api) => api.users.add({ payload: { name, password, superuser, own_topics: ownTopics, tenant } }))
    const added = parseName(name, tenant).full
    yield* print({ added }, () => [`added: ${plain(added)}`])
    yield* noteRights(name)
    yield* offerActivation("users", enable, tenant)
  })).pipe(
    Command.withDescription(
      `Add a user. --generate prints NAME:PASSWORD, and with the name "-" it adds a user for each line of standard input. ${passwordSource}.`
    ),
    Command.withShortDescription("Add a user"),
    Command.withExamples([
      { command: "emqttd ctl users add bob --generate" },
      { command: "emqttd ctl users add - --generate < names.txt > passwords.txt", description: "Add many users" },
      {
        command: "emqttd ctl users add meter-17 --enable < password.txt",
        description: "Choose the password in a script"
      }
    ])
  )

const notKicked =
  "emqttd: the password has changed, but clients may still be connected. To disconnect one, run: emqttd ctl clients kick ID"

const password = Command.make(
  "password",
  { name, generate, kick, leaked: leakedFlag },
  ({ generate, kick, leaked, name }) =>
    Effect.gen(function* () {
      if (generate) {
        const user = yield* ask((api) => api.users.generatePassword({ params: { name } }))
        yield* printPasswords(user, [user])
        for (const line of stoppedLines(yield* declareIf(leaked, "user", name, kick))) printNotice(line)
        if (!kick) return
        return yield* Effect.tapError(ask((api) => api.users.kick({ params: { name } })), () =>
          Effect.sync(() => printNotice(notKicked)))
      }
      const password = yield* askSecret(name)
      yield* ask((api) =>
        api.users.password({ params: { name }, payload: { password, kick: kick && !leaked } })
      )
      const stopped = yield* declareIf(leaked, "user", name, kick)
      yield* print({ changed: name, stopped }, () => [`password changed: ${plain(name)}`, ...stoppedLines(stopped)])
    })
).pipe(
  Command.withDescription(`Change the password of a user. ${passwordSource}.`),
  Command.withShortDescription("Change the password of a user")
)

const changeFlags = {
  name,
  disabled: choiceFlag("disabled", ["yes", "no"], "Refuse the clients of this user, or let them in again"),
  clientId: textFlag("client-id", "ID", "Allow only this client id"),
  anyClientId: switchFlag("any-client-id", "Allow every client id again"),
  ...previewFlags
}

const set = Command.make(
  "set",
  changeFlags,
  ({ anyClientId, clientId, disabled, name, ...flags }) =>
    Effect.gen(function* () {
      if (anyClientId && clientId !== undefined) {
        return yield* wrongUsage("give --client-id or --any-client-id, not both")
      }
      if (!anyClientId && (clientId ?? disabled) === undefined) {
        return yield* exitWith(ExitCode.Usage, ["emqttd: give --disabled, --client-id or --any-client-id", toEnableAll])
      }
      // A field that is undefined would be sent as null, which ends the binding.
      const binding = anyClientId ? { client_id: null } : clientId === undefined ? {} : { client_id: clientId }
      const payload = { disabled: disabled && disabled === "yes", ...binding }
      const done = yield* previewAndChange(flags, ({ confirm, dry_run }) =>
        ask((api) =>
          previewIn(api.users.change({ params: { name }, payload, query: { confirm, dry_run }, ...withResponse }))
        ))
      if (done) {
        yield* print({ changed: name, ...done }, () => [`changed: ${plain(name)}`, ...costLines(done)])
      }
    })
).pipe(
  Command.withDescription(
    `Disable or re-enable one user, or bind it to one client id. Clients that may no longer connect are disconnected. ${toEnableAll}`
  ),
  Command.withShortDescription("Disable or re-enable one user, or bind it to one client id"),
  Command.withExamples([
    { command: "emqttd ctl users set meter-17 --disabled yes" },
    { command: "emqttd ctl users set meter-17 --disabled no", description: "Let a disabled user in again" },
    { command: "emqttd ctl users set meter-17 --client-id meter-17" }
  ])
)

/** The user is deleted already, so a failed count must not fail the command. */
const reportLeftovers = Effect.fnUntraced(function* (name: string) {
  const found = yield* Effect.option(ask((api) => api.removal.previewUser({ query: { name } })))
  const left = Option.isSome(found) ? countRows(found.value).map(([noun, count]) => `${noun}: ${count}`) : []
  if (left.length === 0) return
  printNotice(
    `The user has left data (${left.join(", ")}). To delete it, repeat the command with --purge.`
  )
  if (Option.isSome(found) && found.value.counts["sessions"] !== undefined) {
    printNotice("To give its sessions to a user, run: emqttd ctl sessions assign --user NAME --to USER")
  }
})

const kickAnyway = switchFlag("kick", `Disconnect its clients even if authentication.when_revoked is "keep"`)
const purge = switchFlag(
  "purge",
  "Also delete its sessions, wills, retained and delayed messages, dead letters and devices"
)

const remove = Command.make(
  "delete",
  { name, kick: kickAnyway, leaked: leakedFlag, purge, ...previewFlags },
  ({ kick, leaked, name, purge, ...flags }) =>
    Effect.gen(function* () {
      if (purge) {
        return yield* confirmRemoval(
          flags,
          (api) => api.removal.previewUser({ query: { name } }),
          (confirm) => (api) => api.removal.removeUser({ query: { name, confirm } })
        )
      }
      // A kick would publish the wills before the leak is declared.
      const kicking = { kick: leaked ? "false" : kick ? "true" : undefined } as const
      const done = yield* previewAndChange(flags, ({ confirm, dry_run }) => {
        const query = { ...kicking, confirm, dry_run }
        return ask((api) =>
          previewIn(
            isDotName(name)
              ? api.users.removeByQuery({ query: { ...query, name }, ...withResponse })
              : api.users.remove({ params: { name }, query, ...withResponse })
          )
        )
      })
      if (done === undefined) return
      const stopped = yield* declareIf(leaked, "user", name, true)
      yield* print(
        { deleted: name, stopped, ...done },
        () => [`deleted: ${plain(name)}`, ...costLines(done), ...stoppedLines(stopped)]
      )
      // The search reads all sessions and retained messages, which a script must not pay for each user.
      if (hasPerson()) yield* reportLeftovers(name)
    })
).pipe(
  Command.withDescription(
    "Delete a user, and disconnect its clients. Its sessions and messages stay, unless you add --purge, which shows first what will go. A later user of this name gets the sessions only through `emqttd ctl sessions assign`."
  ),
  Command.withShortDescription("Delete a user")
)

const enableAll = enableCommand("users", "Switch on the logins of stored users as a whole", [toEnableOne])

export const usersCommand = Command.make("users").pipe(
  Command.withDescription(
    `Manage the users in the node's store. The broker asks them if authentication.links has "users".`
  ),
  Command.withShortDescription("Manage the users in the node's store"),
  Command.withSubcommands([list, add, password, set, remove, enableAll]),
  inHelp("Access", 1)
)
