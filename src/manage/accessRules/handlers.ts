// Lists, adds and removes the built-in access rules, which the node keeps itself, and asks the rules in force.
import { Effect } from "effect"
import { isIP } from "node:net"
import { awaited } from "../../access/rules/AskedRules.ts"
import { brokersOwn } from "../../access/rules/Authorization.ts"
import { Permissions } from "../../access/rules/Permissions.ts"
import { builtIn } from "../../access/rules/RuleDatabase.ts"
import { isSystemTopic, parseSharedFilter, validateTopicFilter, validateTopicName } from "../../mqtt/Topic.ts"
import { InputError } from "../../std/InputError.ts"
import { asRefused, Invalid, refuse } from "../errors.ts"
import { awaitDisk, type Handlers, logChange, orNotFound, requireWritable } from "../server/Handlers.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"
import type { AccessQuestion, KeptRule, NewRule, RulesApi } from "./api.ts"

const rulesPerPage = 100

export const handlers: Handlers<typeof RulesApi> = (node) => ({
  list: () => Effect.succeed(listRules(node)),
  page: ({ query: { skip = 0 } }) => {
    const all = listRules(node)
    return Effect.succeed({ total: all.length, rules: all.slice(Math.max(0, skip)).slice(0, rulesPerPage) })
  },
  test: ({ query }) => testAccess(node, query),
  add: Effect.fnUntraced(function* ({ payload: { before, rule } }) {
    yield* requireWritable(node)
    const added = node.builtIn.rules.add(rule, before)
    if (added instanceof InputError) return yield* refuse(added.reason)
    const asked = asksBuiltInRules(node)
    yield* logRule(node, "added", added.number)
    yield* awaitDisk(node, added.batch)
    return { number: added.number, asked }
  }),
  reload: Effect.fnUntraced(function* () {
    yield* logChange(node, "reload of the access rules requested")
    yield* Effect.mapError(node.reloadRules(), asRefused)
  }),
  remove: Effect.fnUntraced(function* ({ params: { number } }) {
    yield* requireWritable(node)
    const { batch } = yield* orNotFound(node.builtIn.rules.remove(number), `there is no rule ${number}`)
    yield* logRule(node, "removed", number)
    yield* awaitDisk(node, batch)
  })
})

const logRule = (node: ManagedNode, change: "added" | "removed", number: number): Effect.Effect<void> =>
  logChange(node, `access rule ${change}`, { rule: `${builtIn}:${number}` })

export const listRules = (node: ManagedNode): ReadonlyArray<KeptRule> =>
  node.builtIn.rules.list.map(({ number, table }) => ({ number, rule: table }))

/** False if authorization.sources has no "built_in". Then these rules have no effect. */
export const asksBuiltInRules = ({ services }: ManagedNode): boolean => services.rules.authorization.asks(builtIn)

/**
 * Adds rules in their order and removes others, as one change. No packet is checked against a half-changed list. If
 * one of the rules has an error, nothing changes.
 */
export const changeRules = Effect.fnUntraced(
  function* (node: ManagedNode, removed: ReadonlyArray<number>, added: ReadonlyArray<NewRule>) {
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
const testAccess = Effect.fnUntraced(function* (node: ManagedNode, question: AccessQuestion) {
  const { action, address = "127.0.0.1", client_id: clientId = "client", topic, user_name: userName } = question
  const { listener = "tcp", qos = "0", retain } = question
  if (isIP(address) === 0) return yield* new Invalid({ message: "address: expected an IP address" })
  if (action === "publish" && !validateTopicName(topic)) {
    return yield* new Invalid({ message: "topic: expected a topic name without wildcards" })
  }
  if (action === "subscribe" && !validateTopicFilter(parseSharedFilter(topic)?.filter ?? "")) {
    return yield* new Invalid({ message: "topic: expected a topic filter" })
  }
  const { auth_users, authentication, listeners } = node.builtIn.settings()
  const own = listeners.find(({ name }) => name === listener)?.authentication ?? []
  const superuser = (own.length > 0 ? own : authentication.links).includes("users") &&
    node.builtIn.users.find(auth_users.key === "client_id" ? clientId : userName ?? "")?.superuser === true
  const subject = { clientId, userName, address, listener, certificateName: undefined, superuser }
  const permissions = new Permissions(node.services.rules, subject, 0)
  const ask = () => {
    if (action === "subscribe") return permissions.subscribe(topic, Number(qos))
    return isSystemTopic(topic) ? brokersOwn : permissions.publish(topic, Number(qos), retain === "true")
  }
  let decision = ask()
  while (decision === awaited) {
    yield* Effect.callback<void>((resume) => Effect.sync(permissions.fetch(() => resume(Effect.void))))
    decision = ask()
  }
  return { allowed: decision.allowed, by: decision.by }
})
