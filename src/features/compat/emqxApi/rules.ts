// Implements EMQX's endpoints for the access rules of its built-in database. They use the built-in rules of this
// broker. EMQX asks the rules of the client id first, then those of the user name, then those for all. Here the order
// of one list decides, so this file puts each rule where it has the same effect.
import { Effect, Record, Schema } from "effect"
import { readRuleTable } from "../../../access/rules/parseTomlRules.ts"
import type { RuleTable } from "../../../access/rules/RuleDatabase.ts"
import { getOrInsert } from "../../../base/std/collections.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { TopicTemplate } from "../../../config/TopicTemplate.ts"
import type { NewRule } from "../../../manage/accessRules/api.ts"
import { asksBuiltInRules, changeRules, listRules } from "../../../manage/accessRules/handlers.ts"
import type { Parts } from "../../../manage/server/NodeParts.ts"
import {
  alreadyExists,
  badRequest,
  decodeAs,
  type EmqxError,
  type EmqxHandler,
  type EmqxRoute,
  type EmqxRoutes,
  noContent,
  notFound,
  readBody
} from "./EmqxRoute.ts"
import { pageAsked, pageOf } from "./pages.ts"
import { quoted, textParameter } from "./parameters.ts"

type Needs = Parts<
  | "auditLog"
  | "authentication"
  | "bans"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "journal"
  | "log"
  | "reloadRules"
  | "rules"
  | "scheduler"
>

/** EMQX has these further conditions. Without them a rule would apply to more clients. */
const conditions = {
  clientid_re: Schema.optional(Schema.Unknown),
  username_re: Schema.optional(Schema.Unknown),
  ipaddr: Schema.optional(Schema.Unknown),
  zone: Schema.optional(Schema.Unknown),
  zone_re: Schema.optional(Schema.Unknown),
  listener: Schema.optional(Schema.Unknown),
  listener_re: Schema.optional(Schema.Unknown)
}

/**
 * An access rule in EMQX's JSON. It translates to a table of the built-in rules. A rule that would have another
 * effect here is refused, never changed.
 */
export const EmqxRule = Schema.Struct({
  ...conditions,
  topic: Schema.String,
  permission: Schema.Literals(["allow", "deny"]),
  action: Schema.Literals(["publish", "subscribe", "all"]),
  qos: Schema.optional(Schema.Array(Schema.Literals([0, 1, 2]))),
  retain: Schema.optional(Schema.Union([Schema.Boolean, Schema.Literals(["all", "true", "false"])]))
})
export type EmqxRule = typeof EmqxRule.Type

interface RuleOwner {
  readonly kind: "client" | "user" | "all"
  /** Empty if the rule applies to all clients. */
  readonly name: string
}

/** These keys have the same meaning for EMQX. */
const translated: ReadonlySet<string> = new Set(["effect", "action", "topics", "qos", "retain", "user", "client"])

/** Returns undefined for a rule that EMQX's form cannot show, such as one with an address. */
const ruleOwnerOf = (table: RuleTable): RuleOwner | undefined => {
  const { client, topics, user } = table
  if (topics === undefined || !Object.keys(table).every((key) => translated.has(key))) return undefined
  if (user === undefined && client === undefined) return { kind: "all", name: "" }
  if (typeof user === "string" && client === undefined) return { kind: "user", name: user }
  return typeof client === "string" && user === undefined ? { kind: "client", name: client } : undefined
}

/** Returns one rule for each topic. */
const asEmqxRule = ({ action = "pubsub", effect, qos, retain, topics }: RuleTable): ReadonlyArray<EmqxRule> =>
  listOf(topics).map((topic) => ({
    topic: typeof topic === "string"
      ? topic.replace(/(?<=^|\/)%([uc])(?=\/|$)/g, (_, name) => name === "u" ? "${username}" : "${clientid}")
      : `eq ${String(Object(topic).eq)}`,
    permission: effect === "allow" ? "allow" : "deny",
    action: action === "publish" || action === "subscribe" ? action : "all",
    qos: qos === undefined ? [0, 1, 2] : listOf(qos).filter((one) => one === 0 || one === 1 || one === 2),
    retain: typeof retain === "boolean" ? retain : "all"
  }))

const listOf = <A>(value: A | ReadonlyArray<A>): ReadonlyArray<A> => Array.isArray(value) ? value : [value as A]

export const tableOf = (rule: EmqxRule, owner: RuleOwner): RuleTable | InputError => {
  const { action, permission, qos = [0, 1, 2], retain = "all" } = rule
  const [condition] = Object.entries(rule).find(([key, value]) => key in conditions && value !== null) ?? []
  if (condition !== undefined) {
    return new InputError(`The rule for ${rule.topic} has ${condition}, which the broker does not support.`)
  }
  // For EMQX these are plain text, so they must not give a right here.
  if (/%[uc]/.test(rule.topic)) {
    return new InputError(`The topic ${rule.topic} contains %u or %c. Write \${username} or \${clientid}.`)
  }
  const { topic } = rule
  const template = new TopicTemplate(topic, "levels")
  const isExact = topic.startsWith("eq ")
  const unknown = template.error()
  if (unknown !== undefined) return new InputError(`The topic ${rule.topic} is not valid: ${unknown}.`)
  if (isExact && template.parts.length > 1) {
    return new InputError(`The topic ${rule.topic} cannot have both eq and a placeholder.`)
  }
  if (retain !== "all" && action !== "publish") {
    return new InputError(`The rule for ${rule.topic} has retain, which is only possible with the action publish.`)
  }
  return {
    effect: permission,
    action: action === "all" ? "pubsub" : action,
    topics: [isExact ? { eq: topic.slice(3) } : topic],
    ...(new Set(qos).size === 3 ? {} : { qos: [...qos] }),
    ...(retain === "all" ? {} : { retain: String(retain) === "true" }),
    ...(owner.kind === "all" ? {} : { [owner.kind]: owner.name })
  }
}

const path = "/authorization/sources/built_in_database/rules"

const Rules = Schema.Struct({ rules: Schema.Array(EmqxRule) })

const OwnRules = Schema.Struct({
  ...Rules.fields,
  username: Schema.optional(Schema.String),
  clientid: Schema.optional(Schema.String)
})

const noSource = notFound(
  `The broker does not ask the built-in rules. Add { type = "built_in" } to authorization.sources.`
)

/** The kinds of owners in the order in which their rules are asked. */
const order = ["client", "user", "all"] as const

export const rulesRoutes = (node: Needs): EmqxRoutes => ({
  ...ownedRoutes(node, "users", "user", "username"),
  ...ownedRoutes(node, "clients", "client", "clientid"),
  [`${path}/all`]: ifAsked(node, {
    GET: () => Effect.sync(() => Response.json({ rules: rulesOf(node, everybody) })),
    POST: Effect.fnUntraced(function* ({ request }) {
      const { rules: wanted } = yield* readBody(request, Rules)
      yield* replaceRules(node, everybody, wanted)
      return noContent()
    }),
    DELETE: () => Effect.map(replaceRules(node, everybody, []), noContent)
  })
})

const everybody: RuleOwner = { kind: "all", name: "" }

/** `key` is the field with the name of the user or client. */
const ownedRoutes = (
  node: Needs,
  folder: string,
  kind: "user" | "client",
  key: "username" | "clientid"
): EmqxRoutes => {
  const Entry = Schema.Struct({ [key]: Schema.String, rules: Schema.Array(EmqxRule) })
  const shown = (name: string, found: ReadonlyArray<EmqxRule>) => ({ [key]: name, rules: found })
  const none = (name: string): EmqxError => notFound(`There are no rules for the ${kind} ${name}.`)
  return {
    [`${path}/${folder}`]: ifAsked(node, {
      GET: Effect.fnUntraced(function* ({ query }) {
        const asked = yield* pageAsked(query)
        const like = (yield* textParameter(query, `like_${key}`)) ?? ""
        const all = [...allRules(node, kind)].filter(([name]) => name.includes(like))
        return pageOf(all, asked, ([name, found]) => shown(name, found))
      }),
      POST: Effect.fnUntraced(function* ({ request }) {
        const list = yield* readBody(request, Schema.Array(Schema.Unknown))
        const entries: Array<Owned> = []
        for (const one of list) {
          const { rules: wanted, ...rest } = yield* decodeAs(Entry, one)
          const name = String(rest[key])
          entries.push({ name, tables: yield* checkRules({ kind, name }, wanted) })
          if (entries.length % entriesAtATime === 0) yield* Effect.yieldNow
        }
        const seen = new Set(allRules(node, kind).keys())
        const twice = entries.filter(({ name }) => seen.has(name) || !seen.add(name))
        if (twice.length > 0) {
          return yield* alreadyExists(`There are rules already for: ${twice.map(({ name }) => name).join(", ")}.`)
        }
        yield* addAll(node, kind, entries)
        return noContent()
      })
    }),
    [`${path}/${folder}/*`]: ifAsked(node, {
      GET: ({ names: [name = ""] }) => {
        const found = rulesOf(node, { kind, name })
        return found.length === 0 ? none(name) : Effect.succeed(Response.json(shown(name, found)))
      },
      PUT: Effect.fnUntraced(function* ({ names: [name = ""], request }) {
        const { rules: wanted, [key]: inBody = name } = yield* readBody(request, OwnRules)
        if (inBody !== name) {
          return yield* badRequest(`The body names ${quoted(inBody)}, and the path ${quoted(name)}.`)
        }
        yield* replaceRules(node, { kind, name }, wanted)
        return noContent()
      }),
      DELETE: ({ names: [name = ""] }) =>
        rulesOf(node, { kind, name }).length === 0
          ? none(name)
          : Effect.map(replaceRules(node, { kind, name }, []), noContent)
    })
  }
}

/** The HTTP client must learn that a rule has no effect, or it would rely on the rule. */
const ifAsked = (node: Parts<"rules">, methods: Readonly<Record<string, EmqxHandler>>): EmqxRoute =>
  Record.map(methods, (handler): EmqxHandler => (asked) => asksBuiltInRules(node) ? handler(asked) : noSource)

/** Returns the rules of each user or client that has some. */
const allRules = (node: Parts<"builtIn">, kind: RuleOwner["kind"]): ReadonlyMap<string, ReadonlyArray<EmqxRule>> => {
  const found = new Map<string, Array<EmqxRule>>()
  for (const { rule } of listRules(node)) {
    const owner = ruleOwnerOf(rule)
    if (owner?.kind !== kind) continue
    getOrInsert(found, owner.name, () => []).push(...asEmqxRule(rule))
  }
  return found
}

const rulesOf = (node: Parts<"builtIn">, owner: RuleOwner): ReadonlyArray<EmqxRule> =>
  listRules(node).flatMap(({ rule }) => isSame(ruleOwnerOf(rule), owner) ? asEmqxRule(rule) : [])

const isSame = (one: RuleOwner | undefined, other: RuleOwner): boolean =>
  one?.kind === other.kind && one.name === other.name

const checkRules = (
  owner: RuleOwner,
  wanted: ReadonlyArray<EmqxRule>
): Effect.Effect<ReadonlyArray<NewRule["rule"]>, EmqxError> =>
  Effect.forEach(wanted, (rule) => {
    if (!owner.name.isWellFormed()) return badRequest(`The name ${quoted(owner.name)} is not valid Unicode.`)
    const table = tableOf(rule, owner)
    if (table instanceof InputError) return badRequest(table.reason)
    const [error] = readRuleTable(table, 0).errors
    return error === undefined ? Effect.succeed(table) : badRequest(`The rule for ${rule.topic}: ${error.message}`)
  })

interface Owned {
  readonly name: string
  readonly tables: ReadonlyArray<NewRule["rule"]>
}

const entriesAtATime = 50
const rulesAtATime = 100

/** Adds the rules of many users or clients. If they do not all fit, none is added. */
const addAll = (node: Needs, kind: RuleOwner["kind"], entries: ReadonlyArray<Owned>) => {
  const tables = entries.flatMap((one) => one.tables)
  const names = new Set(entries.map(({ name }) => name))
  const removeAdded = Effect.suspend(() => {
    const added = listRules(node).filter(({ rule }) => {
      const owner = ruleOwnerOf(rule)
      return owner?.kind === kind && names.has(owner.name)
    })
    return changeRules(node, added.map(({ number }) => number), [])
  })
  return Effect.gen(function* () {
    for (let at = 0; at < tables.length; at += rulesAtATime) {
      const before = firstAfter(node, kind)
      yield* changeRules(node, [], tables.slice(at, at + rulesAtATime).map((rule) => ({ rule, before })))
    }
  }).pipe(Effect.tapError(() => Effect.ignore(removeAdded)))
}

/** Returns the number of the first rule that EMQX would ask after all rules of this kind. */
const firstAfter = (node: Parts<"builtIn">, kind: RuleOwner["kind"]): number | undefined => {
  const later = order.slice(order.indexOf(kind) + 1)
  return listRules(node).find(({ rule }) => {
    const owner = ruleOwnerOf(rule)
    return later.some((one) => one === owner?.kind)
  })?.number
}

const replaceRules = Effect.fnUntraced(
  function* (node: Needs, owner: RuleOwner, wanted: ReadonlyArray<EmqxRule>) {
    const tables = yield* checkRules(owner, wanted)
    const former = listRules(node).filter(({ rule }) => isSame(ruleOwnerOf(rule), owner))
    const before = firstAfter(node, owner.kind)
    yield* changeRules(node, former.map(({ number }) => number), tables.map((rule) => ({ rule, before })))
  }
)
