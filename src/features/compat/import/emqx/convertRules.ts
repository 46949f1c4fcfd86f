// Converts the rules of EMQX to message rules, one for each action, and with them the connectors that they use. Plain
// code without I/O. A rule, action, source or connector that is not converted is named with the reason.
import { InputError } from "../../../../base/std/InputError.ts"
import { overlaps } from "../../../../mqtt/topicRelations.ts"
import { eventOf, isAlarmSource, isEventSource, parseRule, type Statement } from "../../../messageRules/sql/index.ts"
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { type Action, actionsOf, filterOfTemplate, isEnabled, payloadChange, referenceOf } from "./Action.ts"
import { convertSink } from "./convertSink.ts"
import { fieldsOfRule, isKafkaSource, KafkaSources } from "./KafkaSources.ts"
import { MqttBridges, remoteTopic } from "./MqttBridges.ts"
import type { Section } from "./Section.ts"
import { maySelect, withCondition, withField, withOurReasons, withSources } from "./translateSql.ts"

/** The tables that this file converts or names. */
export const tablesOfRules: ReadonlyArray<string> = ["rule_engine", "connectors", "actions", "sources", "bridges"]

interface Rule {
  readonly name: string
  readonly line: ForeignLine
  readonly sql: string
  readonly isEnabled: boolean
  readonly onlyRepublishes?: boolean
  /** Each gets the SQL, and returns keys of a message rule, or undefined if it has named why there are none. */
  readonly actions: ReadonlyArray<(sql: string) => Output | undefined>
}

interface Output {
  readonly enabled?: boolean
  readonly sink?: string
  readonly template?: string
  readonly publish_topic?: string
  readonly publish_qos?: number | string
  readonly publish_retain?: boolean | string
}

type Defaults = Readonly<Record<"qos" | "retain" | "payload", string>>
const ofRepublish: Defaults = { qos: "${qos}", retain: "${retain}", payload: "${payload}" }
const ofMqttAction: Defaults = { qos: "1", retain: "false", payload: "" }
const ofMqttSource: Defaults = { ...ofRepublish, payload: "" }

/** The prefix of a source after FROM. */
const ofSource = /^\$(?:bridges|sources)\//

export const convertRules = (to: Conversion, root: Section): void => new Converter(to, root).convert()

class Converter {
  readonly #to: Conversion
  readonly #root: Section
  readonly #actions: ReadonlyMap<string, Action>
  readonly #sources: ReadonlyMap<string, Action>
  readonly #bridges: MqttBridges
  readonly #kafkaSources: KafkaSources
  readonly #sinks = new Map<Action, Output | undefined>()
  readonly #used = new Set<Action>()

  constructor(to: Conversion, root: Section) {
    this.#to = to
    this.#root = root
    this.#actions = actionsOf(root, "actions")
    this.#sources = actionsOf(root, "sources")
    this.#bridges = new MqttBridges(to)
    this.#kafkaSources = new KafkaSources(to)
  }

  convert(): void {
    const rules = this.#root.at("rule_engine.rules").parts
    for (const source of this.#sources.values()) {
      if (isKafkaSource(source) && this.#kafkaSources.addMappings(source)) this.#used.add(source)
    }
    for (const rule of rules) this.#write(this.#ruleOf(rule))
    for (const rule of this.#impliedRules()) this.#write(rule)
    for (const rule of rules) rule.noteRest(this.#to)
    this.#keepIdle(rules.map((rule) => rule.get("sql") ?? ""))
    const all = [...this.#actions.values(), ...this.#sources.values()]
    for (const { connector, own } of this.#used) for (const section of [own, connector]) section.noteRest(this.#to)
    const used = new Set([...this.#used].flatMap(({ connector, own }) => [own.text, connector.text]))
    const connectors = ["connectors", "bridges"].flatMap((key) =>
      this.#root.at(key).parts.flatMap(({ parts }) => parts)
    )
    for (const section of [...all.map(({ own }) => own), ...connectors]) {
      if (!used.has(section.text)) section.noteAll(this.#to, "no converted rule uses it")
    }
    // A message rule that these concern has its own note.
    for (const key of ["ignore_sys_message", "jq_function_default_timeout"]) this.#root.at(`rule_engine.${key}`).skip()
    for (const key of tablesOfRules) this.#root.at(key).noteRest(this.#to)
  }

  /**
   * EMQX connects also for MQTT actions and sources without a message rule. A source whose rule is left out is not
   * kept, because it would take messages from the remote broker and drop them.
   */
  #keepIdle(statements: ReadonlyArray<string>): void {
    const isIdle = (one: Action) =>
      one.type === "mqtt" && one.connector.exists && isEnabled(one) && !this.#used.has(one)
    for (const action of [...this.#actions.values()].filter(isIdle)) {
      this.#used.add(action)
      this.#bridges.outgoing(action, action.parameters.get("topic") ?? "#")
    }
    for (const [reference, source] of this.#sources) {
      if (!isIdle(source) || statements.some((sql) => sql.includes(reference))) continue
      this.#used.add(source)
      this.#bridges.incoming(source)
    }
  }

  #ruleOf(rule: Section): Rule {
    const sql = rule.get("sql")?.trim() ?? ""
    const actions = rule.at("actions").parts.map((action) => (ours: string) => this.#output(action, ours))
    const line = { location: rule.location, text: `${rule.text}: ${sql.replace(/\s+/g, " ")}` }
    const onlyRepublishes = rule.at("actions").parts.every((one) => one.at("function").peek?.endsWith("republish"))
    return { name: rule.name, line, sql, isEnabled: rule.isOn("enable", true), onlyRepublishes, actions }
  }

  /** An action with a local topic gets its messages without a message rule, and a source with one publishes there. */
  #impliedRules(): ReadonlyArray<Rule> {
    const rule = ({ name, own }: Action, from: string, action: Rule["actions"][number]): Rule => {
      const sql = `SELECT * FROM "${from.replaceAll(`"`, `""`)}"`
      return { name, line: own, sql, isEnabled: true, actions: [action] }
    }
    return [
      ...[...this.#actions.values()].flatMap((action) => {
        const filter = action.local.value ?? ""
        return filter === "" ? [] : [rule(action, filter, (sql) => this.#external(action, sql))]
      }),
      ...[...this.#sources].filter(([, { local }]) => local.at("topic").exists).map(([reference, source]) =>
        rule(source, `$bridges/${reference}`, (sql) => this.#publishing(source.local, ofMqttSource, sql))
      )
    ]
  }

  #write(rule: Rule): void {
    const to = this.#to
    const parsed = parseRule(rule.sql)
    if ("message" in parsed) {
      return to.note(rule.line, `the rule is left out. Line ${parsed.line}, column ${parsed.column}: ${parsed.message}`)
    }
    if (rule.actions.length === 0) return to.note(rule.line, "the rule is left out, because it has no action")
    const sources = parsed.sources.filter((name) => ofSource.test(name)).map((name) => {
      return [name, this.#sources.get(name.replace(ofSource, ""))] as const
    })
    const ofKafka = sources.map(([, source]) => source).find(isKafkaSource)
    if (ofKafka !== undefined) return this.#fromKafka(rule, parsed.statement, ofKafka)
    const [missing] = sources.find(([, source]) => source?.type !== "mqtt" || !source.connector.exists) ?? []
    if (missing !== undefined) {
      return to.note(rule.line, `the rule is left out, because ${missing} is no source for MQTT or Kafka`)
    }

    let sql = sources.length === 0 ? rule.sql : withField(rule.sql, "retain", "flags.retain")
    if (parsed.sources.some((source) => isEventSource(source) && eventOf(source) === "client_disconnected")) {
      const [translated, changes] = withOurReasons(sql)
      if (changes.length > 0) to.note(rule.line, `emqttd has other reasons of a disconnect: ${changes.join(", ")}`)
      sql = translated
    }
    if (parsed.sources.some((source) => isEventSource(source) && isAlarmSource(source))) {
      to.note(rule.line, "emqttd has other names and details of alarms, see docs/reference/sys.md#alarms")
    }
    const outputs = rule.actions.flatMap((action) => action(sql) ?? [])
      .map((output) => ({ output, name: to.tableName("message_rules", rule.name) }))
    if (outputs.length === 0) {
      return to.note(rule.line, "the rule is left out, because none of its actions is converted")
    }
    const known = sources.flatMap(([name, source]) => source === undefined ? [] : [{ name, source }])
    if (known.length > 0) {
      for (const { source } of known) this.#used.add(source)
      const names = known.map(({ name, source }) => [name, `$bridges/mqtt:${this.#bridges.incoming(source)}`] as const)
      sql = withSources(withField(sql, "topic", remoteTopic), new Map(names))
      if (/\b(?:server|message_received_at|dup)\b/.test(rule.sql)) {
        to.note(
          rule.line,
          "messages of a bridge have the fields of other messages, without server and message_received_at"
        )
      }
    }
    const filters = parsed.sources.filter((source) => !isEventSource(source) && !ofSource.test(source))
    if (
      filters.some((filter) => filter.startsWith("$SYS")) && this.#root.isOn("rule_engine.ignore_sys_message", true)
    ) {
      to.note(rule.line, "the rule now gets the messages under $SYS, which EMQX has ignored")
    }
    // A message rule of EMQX does not publish again what it has published itself.
    const feeding = outputs.filter(({ output: { publish_topic: topic } }) =>
      topic !== undefined && filters.some((filter) => overlaps(filter, filterOfTemplate(topic)))
    )
    const guard = `NOT coalesce(clientid, '') IN (${feeding.map(({ name }) => `'rule:${name}'`).join(", ")})`
    const areSourcesOn = known.length < parsed.sources.length || known.some(({ source }) => isEnabled(source))
    for (const { name, output: { enabled = true, ...output } } of outputs) {
      const isGuarded = feeding.length > 0 && output.publish_topic?.startsWith("$outgoing/") === false
      to.set(`message_rules.${name}`, {
        sql: isGuarded ? withCondition(sql, guard) : sql,
        ...(rule.isEnabled && enabled && areSourcesOn ? {} : { enabled: false }),
        ...output,
        bytes: "raw"
      }, rule.line)
    }
  }

  #fromKafka(rule: Rule, statement: Statement, source: Action): void {
    const fields = rule.onlyRepublishes === true ? fieldsOfRule(statement) : undefined
    if (fields === undefined) {
      const advice = "Add a table [kafka_sources.NAME], and let the rule select from its MQTT topic"
      return this.#to.note(rule.line, `the rule is left out, because it does more than republish records. ${advice}`)
    }
    this.#used.add(source)
    for (const output of rule.actions.flatMap((action) => action(rule.sql) ?? [])) {
      const { publish_qos: qos = 0, publish_retain: retain = false, publish_topic: topic = "", template = "" } = output
      // A record has neither field, so EMQX takes QoS 0 and no RETAIN.
      this.#kafkaSources.add(source, {
        line: rule.line,
        enabled: rule.isEnabled,
        topic,
        payload: template,
        qos: qos === ofRepublish.qos && !fields.has("qos") ? 0 : qos,
        retain: retain === ofRepublish.retain && !fields.has("retain") ? false : retain
      }, fields)
    }
  }

  /** `action` is an item of a message rule's list: a function, or the name of an action. */
  #output(action: Section, sql: string): Output | undefined {
    const reference = action.value
    if (reference !== undefined) {
      const [, type = "", name = ""] = /^([^:]*):?(.*)$/s.exec(reference) ?? []
      const found = this.#actions.get(referenceOf(type, name))
      if (found !== undefined) return this.#external(found, sql)
      this.#to.note(action, `the settings have no action ${reference}`)
      return undefined
    }
    const name = action.get("function")?.replace(/^emqx_rule_actions:/, "")
    if (name === "republish") return this.#republishing(action.at("args"), sql)
    if (name !== "console") {
      action.noteAll(this.#to, `emqttd has no function ${name}; a plugin can do such work`)
      return undefined
    }
    const sink = this.#to.tableName("sinks", "console")
    this.#to.set(`sinks.${sink}`, { type: "file", path: `${sink}.jsonl` }, action)
    action.noteAll(this.#to, `the results go to the file ${sink}.jsonl in the data directory, not to the console`)
    return { sink }
  }

  #republishing(args: Section, sql: string): Output | undefined {
    const properties = args.at("mqtt_properties")
    const user = args.get("user_properties") ?? "${user_properties}"
    const hasUserProperties = user === "${user_properties}" ? /\buser_properties\b/.test(sql) : user.startsWith("${")
    if (hasUserProperties || properties.parts.length > 0) {
      properties.skip()
      this.#to.note(args, "the new message has no properties of MQTT 5")
    }
    if (args.isOn("direct_dispatch", false)) {
      this.#to.note(
        args.at("direct_dispatch"),
        "other rules and the store of retained messages get the new message too"
      )
    }
    return this.#publishing(args, ofRepublish, sql)
  }

  #publishing(args: Section, defaults: Defaults, sql: string): Output | undefined {
    const topic = args.get("topic") ?? ""
    if (topic === "") {
      args.noteAll(this.#to, "the topic is missing")
      return undefined
    }
    const [qos = "", retain = "", template = ""] = (["qos", "retain", "payload"] as const)
      .map((key) => args.get(key) ?? defaults[key])
    const change = payloadChange(template)
    if (change !== undefined) this.#to.note(args.at("payload"), change)
    const isSelected = (placeholder: string) => maySelect(sql, /^\$\{\W*(\w+)/.exec(placeholder)?.[1] ?? "")
    return {
      publish_topic: topic,
      publish_qos: /^\d+$/.test(qos) ? Number(qos) : isSelected(qos) ? qos : 0,
      publish_retain: retain.startsWith("${") && isSelected(retain) ? retain : retain === "true",
      ...(template === "" ? {} : { template })
    }
  }

  #external(action: Action, sql: string): Output | undefined {
    this.#used.add(action)
    if (!action.connector.exists) {
      action.own.noteAll(this.#to, "the settings do not have its connector")
      return undefined
    }
    const enabled = isEnabled(action)
    if (action.type !== "mqtt") {
      if (!this.#sinks.has(action)) this.#sinks.set(action, this.#sink(action))
      const output = this.#sinks.get(action)
      if (output?.template === undefined || !action.type.startsWith("influxdb") || maySelect(sql, "timestamp")) {
        return output && { ...output, enabled }
      }
      // The sink gives a line without a time the current one, as EMQX does if the result has no timestamp.
      return { ...output, enabled, template: output.template.replace(/ \$\{timestamp\}$/, "") }
    }
    const output = this.#publishing(action.parameters, ofMqttAction, sql)
    if (output?.publish_topic === undefined) return undefined
    const prefix = this.#bridges.outgoing(action, output.publish_topic)
    return { ...output, enabled, publish_topic: prefix + output.publish_topic }
  }

  #sink(action: Action): Output | undefined {
    const converted = convertSink(action)
    if (converted instanceof InputError) {
      action.own.noteAll(this.#to, converted.reason)
      action.connector.skip()
      return undefined
    }
    const { changes, settings, template } = converted
    const sink = this.#to.tableName("sinks", action.name)
    this.#to.set(`sinks.${sink}`, settings, action.own)
    for (const change of changes) this.#to.note(action.own, change)
    return { sink, ...(template === "" ? {} : { template }) }
  }
}
