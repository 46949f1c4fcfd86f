// Carries out `emqttd ctl users` and `emqttd ctl acl`: each function sends a request to the node and prints the answer.
// Invariant: a password is never printed.
import type { KeptRule } from "../../manage/accessRules/api.ts"
import type { UsersPage } from "../../manage/users/api.ts"
import { Console, Effect } from "effect"
import { ExitCode, exitWith } from "../Exit.ts"
import { askPassword } from "../passwd/askPassword.ts"
import { print, type Told, toldToAll } from "./questions.ts"
import { aligned, plain } from "./render.ts"
import { ask, askEach, type NodeClient, type Target } from "./askNode.ts"

type Json = KeptRule["rule"][string]

const shown = (value: Json): string => plain(typeof value === "string" ? value : JSON.stringify(value))

/** The conditions that a client has to meet, such as its user name. */
const conditions = (rule: KeptRule["rule"]): string =>
  Object.entries(rule)
    .filter(([key]) => key !== "effect" && key !== "action" && key !== "topics")
    .map(([key, value]) => `${plain(key)}=${shown(value)}`)
    .join(" ") || "all"

const topicsOf = (topics: Json | undefined): string =>
  topics === undefined ? "all topics" : (Array.isArray(topics) ? topics : [topics]).map(shown).join(" ")

const ruleLines = (rules: ReadonlyArray<KeptRule>): ReadonlyArray<string> =>
  rules.length === 0 ? ["no rules"] : aligned([
    ["RULE", "EFFECT", "ACTION", "CLIENTS", "TOPICS"],
    ...rules.map(({ number, rule }) => [
      String(number),
      shown(rule["effect"] ?? ""),
      shown(rule["action"] ?? "pubsub"),
      conditions(rule),
      topicsOf(rule["topics"])
    ])
  ])

export const rulesList = (target: Target): Told =>
  Effect.gen(function* () {
    const answer = yield* ask(target, (node) => node.rules.list())
    yield* print(target, answer, ruleLines)
  })

export const ruleAdd = (
  target: Target,
  rule: { readonly [key: string]: Json | undefined },
  before: number | undefined
): Told =>
  Effect.gen(function* () {
    const table = Object.fromEntries(
      Object.entries(rule).flatMap(([key, value]) => value === undefined ? [] : [[key, value]])
    )
    const answer = yield* ask(target, (node) => node.rules.add({ payload: { rule: table, before } }))
    yield* print(target, answer, ({ asked, number }) => [
      `added: rule ${number}${
        asked ? "" : `. It has no effect yet: add { type = "built_in" } to authorization.sources`
      }`
    ])
  })

export const rulesReload = (target: Target): Told =>
  Effect.gen(function* () {
    yield* askEach(target, (node) => node.rules.reload())
    yield* print(target, { reloaded: true }, () => ["access rules read again"])
  })

export const ruleRemove = (target: Target, number: number): Told =>
  Effect.gen(function* () {
    yield* ask(target, (node) => node.rules.remove({ params: { number } }))
    yield* print(target, { removed: number }, () => [`removed: rule ${number}`])
  })

const userLines = ({ total, users }: UsersPage): ReadonlyArray<string> => [
  ...(users.length === 0 ? ["no users"] : aligned([
    ["USER", "SUPERUSER", "SCRAM"],
    ...users.map(({ name, scram, superuser }) => [plain(name), superuser ? "yes" : "no", scram.join(" ") || "-"])
  ])),
  ...(total > users.length ? [`${users.length} of ${total} users`] : [])
]

const passwordFor = (name: string) =>
  Effect.catch(askPassword(plain(name)), ({ message }) => exitWith(ExitCode.Usage, [`emqttd: ${message}`]))

export const usersList = (target: Target, after: string | undefined, limit: number | undefined): Told =>
  Effect.gen(function* () {
    const answer = yield* ask(target, (node) => node.users.list({ query: { after, limit } }))
    yield* print(target, answer, userLines)
  })

export const userAdd = (target: Target, name: string, superuser: boolean): Told =>
  Effect.gen(function* () {
    const password = yield* passwordFor(name)
    yield* ask(target, (node) => node.users.add({ payload: { name, password, superuser } }))
    yield* print(target, { added: name }, () => [`added: ${plain(name)}`])
    yield* tellUnasked(target)
  })

/** Warns if no listener checks the built-in users. Otherwise people would look for the fault in the password. */
const tellUnasked = (target: Target) =>
  Effect.gen(function* () {
    const settings = yield* ask(target, (node) => node.support.settings())
    const isAsked = settings.some(({ key, value }) =>
      /^(authentication\.links|listeners\..+\.authentication)$/.test(key) && Array.isArray(value) &&
      value.includes("users")
    )
    if (isAsked) return
    yield* Console.error(
      'emqttd: the password has no effect yet, because authentication.links does not contain "users"'
    )
  }).pipe(Effect.ignore)

export const userPassword = (target: Target, name: string, kick: boolean): Told =>
  Effect.gen(function* () {
    const password = yield* passwordFor(name)
    const change = (node: NodeClient) => node.users.password({ params: { name }, payload: { password, kick } })
    // With --kick all workers get the request, because each disconnects its own clients.
    yield* kick ? toldToAll(target, change) : ask(target, change)
    yield* print(target, { changed: name }, () => [`password changed: ${plain(name)}`])
  })

export const userDelete = (target: Target, name: string, kick: boolean): Told =>
  Effect.gen(function* () {
    const remove = (node: NodeClient) =>
      node.users.remove({ params: { name }, query: { kick: kick ? "true" : undefined } })
    yield* kick ? toldToAll(target, remove) : ask(target, remove)
    yield* print(target, { deleted: name }, () => [`deleted: ${plain(name)}`])
  })
