// `emqttd ctl keys`.
import { Effect } from "effect"
import { Command, Flag } from "effect/cli"
import { keyRoles } from "../../access/keys/ApiKey.ts"
import { isDotName } from "../../base/platform/isDotName.ts"
import { listFlags, namedArgument, onlyTenant, readLifetime, tenantFlag, textFlag } from "../../base/terminal/flags.ts"
import { plain } from "../../base/terminal/render.ts"
import { ask, askAndPrint, askForPage, inHelp, nodeClient, print } from "../ctl/subcommand.ts"
import { declareIf, leakedFlag, stoppedLines } from "../leaks/ctl.ts"
import { costLines, previewAndChange, previewFlags, previewIn, withResponse } from "../preview/ctl.ts"
import type { ListedKey } from "./api.ts"

const name = namedArgument("name", "The name of the key, which is also its user name, such as shop or acme/backend")

const list = Command.make(
  "list",
  {
    ...listFlags,
    tenant: onlyTenant,
    created_by: textFlag("created-by", "CREATOR", `Only the keys of this creator, such as "account ann"`)
  },
  (query) =>
    askForPage((api) => api.keys.list({ query }), {
      field: "keys",
      tenantAfter: 1,
      headings: ["KEY", "ROLE", "EXPIRES", "FROM", "TOPICS", "CREATED BY"],
      cells: ({ created_by, expires_at, from, name, role, topics }) => [
        name,
        role,
        expires_at === null ? "never" : new Date(expires_at).toISOString(),
        from,
        topics.map(plain).join(" ") || "all",
        created_by?.map(plain).join(" < ") ?? "-"
      ]
    })
).pipe(Command.withDescription("List the keys with role and expiry. Nobody can see their secrets again."))

/** A request that the key may make: its path, and for a publisher also its message. */
const exampleFor = ({ role, tenant, topics: [filter = "test"] }: ListedKey): string => {
  if (role !== "publisher") return tenant === undefined ? "/api/v1/status" : "/api/v1/devices"
  const message = JSON.stringify({ topic: filter.replaceAll(/[+#]/g, "test"), payload: "hello" })
  return `/api/v1/publish -d '${plain(message.replaceAll("'", "'\\''"))}'`
}

const durations = '"12h" or "90d"'

const add = Command.make("add", {
  name,
  tenant: tenantFlag("Limit the key to this tenant. Its name becomes TENANT/NAME"),
  role: Flag.Literals("role", keyRoles).pipe(
    Flag.withDescription("Let the key do everything, read, or publish"),
    Flag.withDefault("administrator")
  ),
  topics: Flag.String("topic").pipe(
    Flag.withMetavar("FILTER"),
    Flag.withDescription(
      "A publisher may publish to topics that match, and read replies there. Repeat the flag for several filters."
    ),
    Flag.atLeast(0)
  ),
  lifetime: textFlag("for", "DURATION", `The key expires after this time, as in ${durations} (default: never)`)
}, ({ lifetime, name, role, tenant, topics }) =>
  Effect.gen(function* () {
    const payload = { name, tenant, role, topics, milliseconds: yield* readLifetime(lifetime, durations) }
    const added = yield* ask((api) => api.keys.add({ payload }))
    const url = (yield* nodeClient).url ?? added.url
    yield* print(added, ({ key, secret }) => [
      `${key.name}:${secret}`,
      "",
      ...(url === undefined
        ? ["This is the only time that the secret is shown. The node has no HTTP listener on a port (http.enabled)."]
        : [
          "This is the only time that the secret is shown. Try it:",
          `  curl -u '${key.name}:${secret}' ${url}${exampleFor(key)}`
        ])
    ])
  })).pipe(
    Command.withDescription("Make a key for the HTTP API and print its secret, which the broker does not keep."),
    Command.withShortDescription("Make a key for the HTTP API"),
    Command.withExamples([
      { command: "emqttd ctl keys add grafana --role viewer" },
      { command: "emqttd ctl keys add backend --tenant acme" },
      { command: "emqttd ctl keys add shop --role publisher --topic 'orders/#' --for 90d" }
    ])
  )

const remove = Command.make(
  "delete",
  { name, leaked: leakedFlag, ...previewFlags },
  ({ leaked, name, ...flags }) =>
    Effect.gen(function* () {
      const done = yield* previewAndChange(flags, ({ confirm, dry_run }) =>
        ask((api) =>
          previewIn(
            isDotName(name)
              ? api.keys.removeByQuery({ query: { name, confirm, dry_run }, ...withResponse })
              : api.keys.remove({ params: { name }, query: { confirm, dry_run }, ...withResponse })
          )
        ))
      if (done === undefined) return
      const stopped = yield* declareIf(leaked, "key", name)
      yield* print(
        { deleted: name, stopped, ...done },
        () => [`deleted: ${plain(name)}`, ...costLines(done), ...stoppedLines(stopped)]
      )
    })
).pipe(
  Command.withDescription("Delete a key. Its delayed messages stay, unless you add --leaked."),
  Command.withShortDescription("Delete a key")
)

const removeByCreator = Command.make("delete-created-by", {
  creator: namedArgument("creator", `A creator that the list shows, such as "person ann"`)
}, (params) =>
  askAndPrint(
    (api) => api.keys.removeByCreator({ params }),
    ({ deleted }) =>
      deleted.length === 0 ? ["no key has this creator"] : deleted.map((name) => `deleted: ${plain(name)}`)
  )).pipe(Command.withDescription("Delete the keys of a creator, and their keys"))

export const keysCommand = Command.make("keys").pipe(
  Command.withDescription("Manage the keys for the HTTP API"),
  Command.withSubcommands([list, add, remove, removeByCreator]),
  inHelp("Access", 5)
)
