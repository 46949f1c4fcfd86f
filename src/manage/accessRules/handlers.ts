// Lists, adds, changes and removes the built-in access rules, which the node keeps itself, and asks the rules in force.
import { Effect, Predicate } from "effect"
import { isIP } from "node:net"
import { isDeepStrictEqual } from "node:util"
import { findCovered } from "../../access/rules/findCovered.ts"
import { builtIn, type RuleEdits } from "../../access/rules/RuleDatabase.ts"
import { inTimeSlices } from "../../base/otp/inSlices.ts"
import { JsonError, readRoundedJson } from "../../base/platform/json/readJson.ts"
import { InputError } from "../../base/std/InputError.ts"
import type { LogFields } from "../../metrics/EventLog.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import { parseSharedFilter, validateTopicFilter, validateTopicName } from "../../mqtt/Topic.ts"
import { asRefused, Invalid, refuse, Refused } from "../errors.ts"
import { costsOfRuleFiles } from "../preview/costsOf.ts"
import { previewOf } from "../preview/Preview.ts"
import { previewChange, previewed, type PreviewingNode, unlessDryRun } from "../preview/previewChange.ts"
import {
  auditChange,
  awaitDisk,
  type Handlers,
  logChange,
  logRequest,
  orNotFound,
  requireWritable
} from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { AccessQuestion, KeptRule, NewRule, RuleChange, RulesApi } from "./api.ts"
import { accessStateOf, decideAccess, subjectOf } from "./decideAccess.ts"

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

const rulesPerPage = 100

export const handlers: Handlers<typeof RulesApi, Needs & PreviewingNode & Parts<"tryOutRules">> = (node) => ({
  list: () => Effect.map(flaggedRules(node, 0, Infinity), ({ rules }) => rules),
  page: ({ query: { skip = 0 } }) => flaggedRules(node, Math.max(0, Math.floor(skip)), rulesPerPage),
  change: Effect.fnUntraced(function* ({ params: { number }, payload, query }) {
    yield* requireWritable(node)
    const former = yield* findRule(node, number)
    const { before = number, rule: table = former } = payload
    const added = table === null ? [] : [{ table, before: before ?? undefined }]
    const preview = yield* previewRules(node, { added, changed: [{ number, table: null }] })
    const changed = yield* unlessDryRun(query, preview, changeRule(node, number, payload))
    return changed === undefined ? { dry_run: true as const, preview } : { ...changed, preview }
  }),
  test: ({ query }) => testAccess(node, query),
  add: Effect.fnUntraced(function* ({ payload: { before, rule }, query }) {
    yield* requireWritable(node)
    const preview = yield* previewRules(node, { added: [{ table: rule, before }] })
    if (!(yield* unlessDryRun(query, preview, Effect.succeed(true)))) return { dry_run: true as const, preview }
    const added = node.builtIn.rules.add(rule, before)
    if (added instanceof InputError) return yield* refuse(added.reason)
    const asked = asksBuiltInRules(node)
    yield* logRule(node, "added", added.number)
    yield* awaitDisk(node, added.batch)
    return { number: added.number, asked, preview }
  }),
  reload: Effect.fnUntraced(function* () {
    yield* logChange(node, "reload of the access rules requested")
    yield* Effect.mapError(node.reloadRules(), asRefused)
  }),
  previewReload: () =>
    costsOfRuleFiles(node, node.currentSettings).pipe(
      Effect.mapError(asRefused),
      Effect.map((costs) => ({ dry_run: true as const, preview: previewOf(costs) }))
    ),
  remove: Effect.fnUntraced(function* ({ params: { number }, query }) {
    yield* requireWritable(node)
    yield* findRule(node, number)
    const preview = yield* previewRules(node, { changed: [{ number, table: null }] })
    return yield* previewed(query, preview, changeRule(node, number, { rule: null }))
  })
})

const findRule = ({ builtIn }: Parts<"builtIn">, number: number) =>
  orNotFound(builtIn.rules.list.find((one) => one.number === number)?.table, `there is no rule ${number}`)

const previewRules = Effect.fnUntraced(function* (node: PreviewingNode, rules: RuleEdits) {
  const error = node.builtIn.rules.errorOf(rules)
  return error === undefined ? yield* previewChange(node, { rules }) : yield* refuse(error.reason)
})

/** The audit log also gets the text, because it outlasts the rule. */
export const logRule = (
  node: Parts<"auditLog" | "builtIn" | "log">,
  change: string,
  number: number,
  more: LogFields = {}
): Effect.Effect<void> => {
  const [message, rule] = [`access rule ${change}`, `${builtIn}:${number}`]
  const text = node.builtIn.rules.texts.explain(rule)
  return Effect.andThen(
    logRequest(node, message, { rule, ...more }),
    auditChange(node, message, { rule, ...more, text })
  )
}

const flaggedRules = Effect.fnUntraced(function* (node: Parts<"builtIn">, skip: number, limit: number) {
  const { list } = node.builtIn.rules
  const covered = yield* inTimeSlices(findCovered(list.slice(0, skip + limit), skip))
  const rules = list.slice(skip, skip + limit).map(({ number, table }): KeptRule => {
    const by = covered.get(number)
    return { number, rule: table, ...by && { covered_by: by } }
  })
  return { total: list.length, rules }
})

/** Checks and changes without a pause, so that no other request comes between the two. */
const applyChange = (
  node: Parts<"builtIn" | "clusteredNode">,
  number: number,
  { before, expected, rule }: RuleChange
) => {
  const { rules } = node.builtIn
  const { list } = rules
  const at = list.findIndex((one) => one.number === number)
  const table = list[at]?.table
  if (table === undefined) return undefined
  if (expected !== undefined && !isDeepStrictEqual(expected, table)) {
    return new Refused({ message: `rule ${number} is another rule now. List the rules again`, code: "outdated" })
  }
  const done = rule === null
    ? { number, batch: rules.remove(number)?.batch }
    : rules.change(number, isDeepStrictEqual(rule, table) ? undefined : rule, before)
  return done instanceof InputError ? refuse(done.reason) : { ...done, wasBefore: list[at + 1]?.number ?? null }
}

const changeRule = Effect.fnUntraced(function* (node: Needs, number: number, change: RuleChange) {
  yield* requireWritable(node)
  const done = yield* orNotFound(applyChange(node, number, change), `there is no rule ${number}`)
  if (done instanceof Refused) return yield* done
  yield* done.number === number
    ? logRule(node, change.rule === null ? "removed" : "moved", number)
    : logRule(node, "edited", done.number, { former: `${builtIn}:${number}` })
  yield* awaitDisk(node, done.batch)
  return { number: done.number, was_before: done.wasBefore }
})

export const listRules = (node: Parts<"builtIn">): ReadonlyArray<KeptRule> =>
  node.builtIn.rules.list.map(({ number, table }) => ({ number, rule: table }))

/** False if authorization.sources has no "built_in". Then these rules have no effect. */
export const asksBuiltInRules = ({ rules }: Parts<"rules">): boolean => rules.authorization.asks(builtIn)

/**
 * Adds rules in their order and removes others, as one change. No packet is checked against a half-changed list. If
 * one of the rules has an error, nothing changes.
 */
export const changeRules = Effect.fnUntraced(
  function* (node: Needs, removed: ReadonlyArray<number>, added: ReadonlyArray<NewRule>) {
    yield* requireWritable(node)
    const { rules } = node.builtIn
    const numbers: Array<number> = []
    let last = 0
    for (const { before, rule } of added) {
      const one = rules.add(rule, before)
      if (one instanceof InputError) {
        for (const number of numbers) rules.remove(number)
        return yield* refuse(one.reason)
      }
      numbers.push(one.number)
      last = one.batch
    }
    const gone = removed.filter((number) => {
      const one = rules.remove(number)
      last = one?.batch ?? last
      return one !== undefined
    })
    for (const number of numbers) yield* logRule(node, "added", number)
    for (const number of gone) yield* logRule(node, "removed", number)
    yield* awaitDisk(node, last)
  }
)

/** Asks the access rules in force what they would say to a client. Nothing is published or subscribed. */
const testAccess = Effect.fnUntraced(
  function* (node: Parts<"authentication" | "bans" | "builtIn" | "rules" | "scheduler">, question: AccessQuestion) {
    const { action, address, client_id: clientId, listener, qos = "0", retain, topic } = question
    const { tenant: tenantName, user_name: userName } = question
    if (tenantName !== undefined && node.builtIn.tenants.find(tenantName) === undefined) {
      return yield* new Invalid({ message: "tenant: there is none" })
    }
    if (address !== undefined && isIP(address) === 0) {
      return yield* new Invalid({ message: "address: expected an IP address" })
    }
    if (action === "publish" && !validateTopicName(topic)) {
      return yield* new Invalid({ message: "topic: expected a topic name without wildcards" })
    }
    if (action === "subscribe" && !validateTopicFilter(parseSharedFilter(topic)?.filter ?? "")) {
      return yield* new Invalid({ message: "topic: expected a topic filter" })
    }
    const claims = question.claims === undefined ? undefined : readRoundedJson(question.claims)
    if (claims instanceof JsonError || !(claims === undefined || Predicate.isObject(claims))) {
      return yield* new Invalid({ message: "claims: expected a JSON object" })
    }
    const state = accessStateOf(node)
    const subject = subjectOf(state, { clientId, userName, tenantName, address, listener, claims })
    const decision = yield* decideAccess(state, subject, {
      action,
      qos: Number(qos) as QoS,
      retain: retain === "true",
      topic
    })
    const text = node.builtIn.rules.texts.explain(decision.by)
    return { allowed: decision.allowed, by: decision.by, ...text === undefined ? {} : { by_text: text } }
  }
)
