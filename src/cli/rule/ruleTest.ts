// Runs the SQL of a message rule on one message, without a broker.
import { Console, Effect } from "effect"
import { readTextFile } from "../../config/readTextFile.ts"
import { eventFault, isEventSource } from "../../messageRules/eventSources.ts"
import { newMessageId } from "../../messageRules/RunningRule.ts"
import { parseRule } from "../../messageRules/sql/parseRule.ts"
import { columnsOf } from "../../messageRules/sql/Scope.ts"
import { isMap, jsonOf, parseJson, type ValueMap } from "../../messageRules/sql/Value.ts"
import { filledText, parseTemplate } from "../../messageRules/template.ts"
import { bridgeOf } from "../../messageRules/topicSources.ts"
import { matches } from "../../mqtt/Topic.ts"
import { ExitCode, exitWith } from "../Exit.ts"

export interface RuleTest {
  /** The rule, or `@` and the path of a file. */
  readonly sql: string
  readonly topic: string | undefined
  readonly payload: string
  readonly clientId: string
  readonly userName: string | undefined
  readonly qos: number
  /** An object in JSON. */
  readonly fields: string | undefined
  readonly template: string | undefined
}

const usageError = (message: string) => exitWith(ExitCode.Usage, [message])

/** The line of the rule with the fault, and a sign below it. */
const pointedOut = (sql: string, line: number, column: number): string =>
  `${sql.split("\n")[line - 1] ?? ""}\n${" ".repeat(column - 1)}^`

/** A topic that the filter matches, such as "sensors/1/temp" for "sensors/+/temp". */
const exampleOf = (source: string): string => source.replaceAll("+", "1").replace(/#$/, "1")

const fieldsOf = (given: RuleTest, topic: string): ValueMap | undefined => {
  const more = given.fields === undefined ? {} : parseJson(given.fields) ?? null
  if (!isMap(more)) return undefined
  const now = Date.now()
  return {
    id: newMessageId(),
    clientid: given.clientId,
    username: given.userName ?? null,
    payload: given.payload,
    topic,
    qos: given.qos,
    flags: { retain: false, dup: false },
    peerhost: "127.0.0.1",
    timestamp: now,
    publish_received_at: now,
    pub_props: {},
    node: "emqttd@127.0.0.1",
    ...more
  }
}

export const ruleTest = Effect.fn("ruleTest")(function* (given: RuleTest) {
  const sql = given.sql.startsWith("@")
    ? yield* Effect.catch(readTextFile(given.sql.slice(1)), ({ message }) => usageError(message))
    : given.sql
  const rule = parseRule(sql)
  if ("message" in rule) {
    const { column, line, message } = rule
    return yield* usageError(`${line}:${column}: ${message}\n${pointedOut(sql, line, column)}`)
  }
  const unknown = eventFault(rule.sources)
  if (unknown !== undefined) return yield* usageError(unknown)
  const template = given.template === undefined ? undefined : parseTemplate(given.template)
  if (typeof template === "string") return yield* usageError(`--template: ${template}`)
  const [first = ""] = rule.sources
  const topic = given.topic ?? exampleOf(first)
  const fields = fieldsOf(given, topic)
  if (fields === undefined) return yield* usageError(`--fields: expected an object in JSON, as in {"reason": "normal"}`)
  if (
    !rule.sources.some((source) => isEventSource(source) || bridgeOf(source) !== undefined || matches(source, topic))
  ) {
    return yield* Console.error(`No result: the rule is not about the topic ${JSON.stringify(topic)}.`)
  }
  const results = yield* Effect.try({ try: () => rule.run(columnsOf(fields)), catch: String }).pipe(
    Effect.catch((reason) => usageError(`The broker would drop this message: ${reason}`))
  )
  if (results.length === 0) yield* Console.error("No result: WHERE, INCASE or an empty list left nothing.")
  for (const result of results) {
    yield* Console.log(jsonOf(result))
    if (template !== undefined) yield* Console.log(filledText(template, { id: fields["id"] ?? null, ...result }))
  }
})
