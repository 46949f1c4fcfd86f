// Turns rows of the original emqttd's table mqtt_acl, and its Redis hashes, into access rules. If one row cannot be
// read, none of the client's rows count, because the unreadable one may be the one that denies.
import { InputError } from "../../base/std/InputError.ts"
import { AddressRange } from "../rules/AddressRange.ts"
import { anyQoS, type Rule, type RuleFile, showValue, type TopicSpec, type Who } from "../rules/Rule.ts"
import { topicSpecOf } from "../rules/topicSpecOf.ts"

/** Marks rows from Redis. A symbol cannot be the name of a column. */
const ofHash = Symbol("of a hash")

/** allow, ipaddr, username, clientid, access, topic. */
export type AclRow = { readonly [column: string]: unknown; readonly [ofHash]?: true }

/** As in the original emqttd, a client with a hash may do only what the hash allows. */
const nothingElse: AclRow = { [ofHash]: true }
const denial: Rule = {
  effect: "deny",
  action: "pubsub",
  who: { _tag: "All" },
  topics: undefined,
  qos: anyQoS,
  retain: undefined,
  line: 0
}

/** `name` stands for a file name in decisions, as in "postgres:2". */
export const rulesOfRows = (name: string, rows: ReadonlyArray<AclRow>): RuleFile | InputError => {
  const rules: Array<Rule> = []
  for (const [index, row] of rows.entries()) {
    const rule = row === nothingElse ? denial : ruleOf(row, index + 1)
    if (rule instanceof InputError) return new InputError(`row ${index + 1}: ${rule.reason}`)
    rules.push(rule)
  }
  return { file: name, rules, dialect: "first_match" }
}

/** Redis gives a hash from topic to 1, 2 or 3. All entries allow, and everything else is denied. */
export const rowsOfHash = (hash: ReadonlyArray<readonly [topic: string, access: string]>): ReadonlyArray<AclRow> =>
  hash.length === 0
    ? []
    : [...hash.map(([topic, access]) => ({ allow: 1, access, topic, [ofHash]: true } as const)), nothingElse]

const ruleOf = (row: AclRow, line: number): Rule | InputError => {
  const effect = effects.get(textOf(row["allow"]))
  if (effect === undefined) return new InputError(`allow: expected 1 or 0, got ${showValue(row["allow"])}`)
  const action = actions.get(textOf(row["access"]))
  if (action === undefined) {
    return new InputError(`access: expected 1 (subscribe), 2 (publish) or 3 (both), got ${showValue(row["access"])}`)
  }
  // In hashes, the original emqttd replaces placeholders anywhere in a topic.
  const topic = topicOf(row["topic"], row[ofHash] === true ? "name" : "text")
  if (topic instanceof InputError) return new InputError(`topic: ${topic.reason}`)
  const who = whoOf(row)
  if (who instanceof InputError) return who
  return { effect, action, who, topics: [topic], qos: anyQoS, retain: undefined, line }
}

const effects: ReadonlyMap<string, Rule["effect"]> = new Map([
  ["1", "allow"],
  ["0", "deny"],
  ["true", "allow"],
  ["false", "deny"],
  ["allow", "allow"],
  ["deny", "deny"]
])

const actions: ReadonlyMap<string, Rule["action"]> = new Map([
  ["1", "subscribe"],
  ["2", "publish"],
  ["3", "pubsub"],
  ["subscribe", "subscribe"],
  ["publish", "publish"],
  ["pubsub", "pubsub"]
])

const textOf = (value: unknown): string =>
  typeof value === "string" || typeof value === "number" || typeof value === "bigint" || typeof value === "boolean"
    ? String(value)
    : ""

const topicOf = (value: unknown, withinLevel: "name" | "text"): TopicSpec | InputError => {
  if (typeof value === "string" && !value.startsWith("eq ")) return topicSpecOf(value, withinLevel)
  const filter = typeof value === "string" ? value.slice(3).trim() : ""
  return filter === ""
    ? new InputError(`${showValue(value)} is not a topic filter`)
    : { filter, exact: true, placeholders: "none" }
}

/** A column that the query does not return sets no condition. At least one returned column must have a value. */
const whoOf = (row: AclRow): Who | InputError => {
  const { clientid, ipaddr, username } = row
  if (username === "$all") return { _tag: "All" }
  const all: Array<Who> = []
  if (isGiven(ipaddr)) {
    const range = AddressRange.parse(textOf(ipaddr))
    if (range === undefined) return new InputError(`ipaddr: ${showValue(ipaddr)} is neither an address nor a range`)
    all.push({ _tag: "Address", range })
  }
  if (isGiven(username)) all.push({ _tag: "User", name: textOf(username) })
  if (isGiven(clientid)) all.push({ _tag: "Client", clientId: textOf(clientid) })
  const [only] = all
  if (only === undefined) {
    return [clientid, ipaddr, username].every((value) => value === undefined) ? { _tag: "All" } : new InputError(
      `ipaddr, username and clientid are all empty: fill one of them, or set username to "$all" for every client`
    )
  }
  return all.length === 1 ? only : { _tag: "And", all }
}

const isGiven = (value: unknown): boolean => value !== undefined && value !== null && value !== ""
