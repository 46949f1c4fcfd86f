// Runs the SQL of a message rule on one message, without a broker.
import { Console, Effect } from "effect"
import { readFile } from "node:fs/promises"
import { atOnce } from "../../../base/otp/inSlices.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import type { Settings } from "../../../config/Settings.ts"
import { matches } from "../../../mqtt/Topic.ts"
import { loadAll, TopicFormats } from "../../payloads/index.ts"
import { lintTemplate } from "../ruleWarnings.ts"
import { newMessageId } from "../RunningRule.ts"
import { bridgeOf, eventError, eventOf, isEventSource } from "../sources.ts"
import { type ParsedRule, parseRule, type RuleError, type RuleWarning } from "../sql/parseRule.ts"
import { type Columns, columnsOf } from "../sql/Scope.ts"
import { isMap, jsonOf, parseJson, textOf, textOrBytes, type Value, type ValueMap } from "../sql/Value.ts"
import { parseTemplate, type Template } from "../template.ts"
import { tryRule } from "../tryRule.ts"

export interface RuleTest {
  /** The message rule, or `@` and the path of a file. */
  readonly sql: string
  readonly topic: string | undefined
  readonly payload: string | undefined
  readonly payloadFile: string | undefined
  readonly declarations: Settings["payloads"]
  readonly clientId: string
  readonly userName: string | undefined
  readonly qos: number
  /** An object in JSON. */
  readonly fields: string | undefined
  readonly template: string | undefined
}

const usageError = (message: string) => exitWith(ExitCode.Usage, [message])

/** The error, its line of the message rule, and a sign below its position. */
const pointedOut = (sql: string, { column, line, message }: RuleError): string =>
  `${line}:${column}: ${message}\n${sql.split("\n")[line - 1] ?? ""}\n${" ".repeat(column - 1)}^`

/** A topic that the filter matches, such as "sensors/1/temp" for "sensors/+/temp". */
const exampleOf = (source: string): string => source.replaceAll("+", "1").replace(/#$/, "1")

const messageOf = (asked: RuleTest, topic: string, payload: Value): ValueMap => {
  const now = Date.now()
  return {
    id: newMessageId(),
    clientid: asked.clientId,
    username: asked.userName ?? null,
    payload,
    topic,
    qos: asked.qos,
    flags: { retain: false, dup: false },
    peerhost: "127.0.0.1",
    timestamp: now,
    publish_received_at: now,
    pub_props: { "User-Property": {} },
    node: "emqttd@127.0.0.1"
  }
}

const fieldsOfSource = (source: string): ValueMap => ({
  event: isEventSource(source) ? eventOf(source)?.replace("_", ".") ?? null : "message.publish",
  ...(bridgeOf(source) === undefined ? {} : { retain: false, dup: false, message_received_at: Date.now() })
})

const printResults = Effect.fnUntraced(function* (rule: ParsedRule, columns: Columns, template: Template | undefined) {
  const { fill, limit, results, warnings } = atOnce(tryRule(rule, columns))
  if (limit !== undefined) return yield* usageError(`The broker would drop this message: ${limit}`)
  if (results.length === 0) yield* Console.error("No result: WHERE, INCASE or an empty list left nothing.")
  for (const result of results) {
    yield* Console.log(jsonOf(result))
    if (template !== undefined) yield* Console.log(fill(template, result))
  }
  for (const warning of warnings()) yield* Console.error(`warning: ${warning}`)
})

const payloadOf = ({ payload, payloadFile: file }: RuleTest) => {
  if (file === undefined) return Effect.succeed(payload ?? "")
  if (payload !== undefined) return usageError("--payload and --payload-file exclude each other")
  return Effect.tryPromise({ try: () => readFile(file).then(textOrBytes), catch: fileErrorReason }).pipe(
    Effect.catch((reason) => usageError(`${file}: ${reason}`))
  )
}

const formatsOf = Effect.fnUntraced(function* ({ declarations }: RuleTest) {
  const [all, errors] = yield* loadAll(declarations)
  if (errors.length > 0) {
    return yield* exitWith(
      ExitCode.Configuration,
      errors.map(({ key, message }) => `${key}: ${message}`)
    )
  }
  return { payloads: new TopicFormats(all, ({ settings }) => settings.topics) }
})

export const ruleTest = Effect.fn("ruleTest")(function* (asked: RuleTest) {
  const sql = asked.sql.startsWith("@")
    ? yield* Effect.catch(readTextFile(asked.sql.slice(1)), ({ message }) => usageError(message))
    : asked.sql
  const rule = parseRule(sql)
  if ("message" in rule) return yield* usageError(pointedOut(sql, rule))
  const unknown = eventError(rule.sources)
  if (unknown !== undefined) return yield* usageError(unknown)
  const template = asked.template === undefined ? undefined : yield* Effect.catch(
    Effect.fromResult(parseTemplate(asked.template)),
    ({ message }) => usageError(`--template: ${message}`)
  )
  const [first = ""] = rule.sources
  const topic = asked.topic ?? exampleOf(first)
  const more = asked.fields === undefined ? {} : parseJson(asked.fields)
  if (!isMap(more)) return yield* usageError(`--fields: expected an object in JSON, as in {"reason": "normal"}`)
  const payload = yield* payloadOf(asked)
  if (rule.sources.some((one) => isEventSource(one) || bridgeOf(one) !== undefined || matches(one, topic))) {
    const fields = { ...messageOf(asked, topic, payload), ...fieldsOfSource(first), ...more }
    yield* printResults(rule, columnsOf(fields, yield* formatsOf(asked)), template)
  } else yield* Console.error(`No result: the rule is not about the topic ${JSON.stringify(topic)}.`)
  // The message can settle what the message rule alone leaves open.
  const isWrong = ({ field, isCertain, key }: RuleWarning): boolean =>
    (isCertain && !(field !== undefined && Object.hasOwn(more, field))) ||
    (key !== undefined && textOf(payload).includes(`"${key}"`))
  for (const one of rule.warnings) if (!isWrong(one)) yield* Console.error(`warning: ${pointedOut(sql, one)}`)
  const errors = [
    ...rule.warnings.filter(isWrong).map((one) => pointedOut(sql, one)),
    ...(template === undefined ? [] : lintTemplate(template, rule.statement)).map((one) => `--template: ${one}`)
  ]
  if (errors.length > 0) return yield* exitWith(ExitCode.Usage, errors)
})
