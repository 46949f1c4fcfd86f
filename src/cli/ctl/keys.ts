// Carries out `emqttd ctl keys`: each function sends a request to the node and prints the answer.
import { Effect } from "effect"
import type { KeyRole } from "../../access/keys/ApiKey.ts"
import type { ListedKey } from "../../manage/keys/api.ts"
import type { PageRequest } from "../../manage/pages.ts"
import { parseDuration } from "../../config/Quantity.ts"
import { ExitCode, exitWith } from "../Exit.ts"
import { ask, type Target } from "./askNode.ts"
import { printPage } from "./lists.ts"
import { print, type Told } from "./questions.ts"
import { plain } from "./render.ts"

export const keysList = (target: Target, query: PageRequest): Told =>
  Effect.gen(function* () {
    const { keys, ...page } = yield* ask(target, (node) => node.keys.list({ query }))
    yield* printPage<ListedKey & { readonly node?: undefined }>(target, { ...page, rows: keys }, {
      field: "keys",
      noun: "keys",
      headings: ["KEY", "ROLE", "EXPIRES", "FROM", "TOPICS"],
      cells: ({ expires_at, from, name, role, topics }) => [
        name,
        role,
        expires_at === null ? "never" : new Date(expires_at).toISOString(),
        from,
        topics.map(plain).join(" ") || "all"
      ]
    })
  })

export const keyAdd = (
  target: Target,
  wanted: {
    readonly name: string
    readonly role: KeyRole
    readonly topics: ReadonlyArray<string>
    readonly span: string | undefined
  }
): Told =>
  Effect.gen(function* () {
    const { name, role, span, topics } = wanted
    const milliseconds = span === undefined ? null : parseDuration(span)
    if (milliseconds === undefined || milliseconds === 0) {
      return yield* exitWith(ExitCode.Usage, [`emqttd: --for ${span}: expected a duration, as in "12h" or "90d"`])
    }
    const payload = { name, role, topics, milliseconds: milliseconds === Infinity ? null : milliseconds }
    const added = yield* ask(target, (node) => node.keys.add({ payload }))
    yield* print(target, added, ({ key, secret, url }) => [
      `${name}:${secret}`,
      "",
      ...(url === undefined && target.remote === undefined
        ? ["This is the only time that the secret is shown. The node has no HTTP listener on a port (http.enabled)."]
        : [
          "This is the only time that the secret is shown. Try it:",
          `  curl -u '${name}:${secret}' ${target.remote?.url ?? url}${exampleFor(key)}`
        ])
    ])
  })

/** A request that the key may make: its path, and for a publisher also its message. */
const exampleFor = ({ role, topics: [filter = "test"] }: ListedKey): string => {
  if (role !== "publisher") return "/api/v1/status"
  const message = JSON.stringify({ topic: filter.replaceAll(/[+#]/g, "test"), payload: "hello" })
  return `/api/v1/publish -d '${plain(message.replaceAll("'", "'\\''"))}'`
}

export const keyDelete = (target: Target, name: string): Told =>
  Effect.gen(function* () {
    yield* ask(target, (node) => node.keys.remove({ params: { name } }))
    yield* print(target, { deleted: name }, () => [`deleted: ${plain(name)}`])
  })
