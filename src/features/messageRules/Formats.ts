// A format is the SQL and the templates of a message rule at one time. Each result names the format that has made it,
// and all nodes share the formats. A result of another format gets the present templates if it has all that they read,
// so a corrected template also applies to the backlog. Addresses and passwords are always the present ones.
// Invariant: no result is written with null for a field that its own SQL did not select.
import { Option, Record, Redacted, Result, Schema } from "effect"
import { readRoundedJson } from "../../base/platform/json/readJson.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import type { BridgeRegister } from "../../broker/session/bridges/BridgeRegister.ts"
import { shortDigest } from "../../broker/session/KeptQueues.ts"
import { ruleZone } from "../../config/sessionIds.ts"
import { shownAddress } from "../../config/shownAddress.ts"
import { type Envelope, withFields } from "./Envelope.ts"
import { mayGive, templatesOfSink, textsOf } from "./ruleWarnings.ts"
import type { RuleDefinition } from "./RunningRule.ts"
import { typeOfSink } from "./settings/sinks.ts"
import { type ParsedRule, parseRule } from "./sql/parseRule.ts"
import { allWithin, type Expression, type Path, shownPath, type Statement } from "./sql/Syntax.ts"
import { isMap, type Step, type Value, withPart } from "./sql/Value.ts"
import { parseTemplate, valueAt } from "./template.ts"

const Format = Schema.Struct({
  /** A later format of the rule has a greater one. */
  serial: Schema.Int,
  sql: Schema.String,
  /** The type of its sink. "" if it has none. */
  type: Schema.String,
  /** By the property of their setting. Those that may have a secret are left out. */
  templates: Schema.Record(Schema.String, Schema.Union([Schema.String, Schema.Array(Schema.String)])),
  /** The placeholders of all its templates. */
  paths: Schema.Array(Schema.String)
})
type Format = typeof Format.Type

const decode = Schema.decodeUnknownOption(Format)

/** For each message rule. A result of a forgotten format is written only if it has all fields. */
const maxFormats = 100

type Paths = ReadonlyArray<ReadonlyArray<Step>>

/** A result, and how it can be written. */
export interface Fitted {
  readonly result: Envelope
  /** The settings to write it with. Undefined: the present ones. */
  readonly former?: RuleDefinition
  /** A placeholder for which it has no value, and which no former template can replace. */
  readonly lacks?: string
}

const pathsIn = (value: unknown): Paths =>
  textsOf(value).flatMap((text) => Result.getOrUndefined(parseTemplate(text))?.paths ?? [])

/** The values of the settings that can have placeholders, by their properties. */
const templatesIn = ({ settings, sink }: RuleDefinition): Readonly<Record<string, unknown>> => {
  const { notify, publishQoS, publishRetain, publishTopic, template } = settings
  if (sink !== undefined) return { template, ...templatesOfSink(sink) }
  return notify === "" ? { template, publishTopic, publishQoS, publishRetain } : { template }
}

const originIn = (url: string): string => /^\w+:\/\/[^/?]*/.exec(url)?.[0] ?? ""

/**
 * Undefined if it may have a secret. Of a URL, only the path and the query belong to a format, and of the headers of
 * HTTP only those with placeholders.
 */
const storable = (name: string, value: unknown): string | ReadonlyArray<string> | undefined => {
  if ([value].flat().some(Redacted.isRedacted)) return pathsIn(value).length === 0 ? [] : undefined
  if (Array.isArray(value)) return textsOf(value)
  const text = String(value)
  return name !== "url" ? text : shownAddress(text) === text ? text.slice(originIn(text).length) : undefined
}

const keyOf = (expression: Expression): string =>
  JSON.stringify(
    expression,
    (key, value) => key === "at" || key === "called" ? undefined : typeof value === "bigint" ? `${value}n` : value
  )

const selectedIn = ({ each, selections }: Statement) => (each?.selections ?? selections).filter((one) => one !== "*")

/** The fields that both statements compute in the same way, but under other names. */
const renamesOf = (former: Statement, present: Statement): ReadonlyArray<readonly [from: Path, to: Path]> => {
  const before = Map.groupBy(selectedIn(former), ({ expression }) => keyOf(expression))
  return selectedIn(present).flatMap(({ expression, path }) => {
    const [from, ...others] = before.get(keyOf(expression))?.map((one) => one.path) ?? []
    if (from === undefined || [from, ...others].map(shownPath).includes(shownPath(path))) return []
    return path.every((step) => typeof step === "string") ? [[from, path] as const] : []
  })
}

/** The fields that both statements have, but compute from other parts of the message. */
const redefinedIn = (former: Statement, present: Statement): ReadonlyArray<Path> => {
  const inputsOf = (expression: Expression) =>
    [...new Set(allWithin(expression).filter(({ kind }) => kind === "name" || kind === "part").map(keyOf))].sort()
      .join()
  const before = new Map(selectedIn(former).map(({ expression, path }) => [shownPath(path), inputsOf(expression)]))
  return selectedIn(present).flatMap(({ expression, path }) =>
    before.has(shownPath(path)) && before.get(shownPath(path)) !== inputsOf(expression) ? [path] : []
  )
}

const beginsWith = (path: ReadonlyArray<Step>, start: Path): boolean => start.every((step, at) => step === path[at])

/** What is known of one former format. */
interface Former {
  readonly format: Format | undefined
  readonly rule: ParsedRule | undefined
  readonly renames: ReturnType<typeof renamesOf>
  readonly redefined: ReadonlyArray<Path>
  /** By the names of the settings that are replaced. */
  readonly definitions: Map<string, RuleDefinition | undefined>
}

export class Formats {
  /** The name of the present format. The first one of a rule has none, which keeps most results short. */
  readonly current: string | undefined
  private readonly register: BridgeRegister
  private readonly present: RuleDefinition
  private readonly zone: string
  /** The placeholders of each present template. */
  private readonly paths: Readonly<Record<string, Paths>>
  private readonly templates: Format["templates"]
  private readonly formers = new Map<string, Former>()

  /** Records the present format. */
  constructor(register: BridgeRegister, present: RuleDefinition) {
    const { settings: { name, sql }, sink } = present
    this.register = register
    this.present = present
    this.zone = ruleZone(name)
    const all = templatesIn(present)
    const given = ["id", ...sink === undefined ? [] : typeOfSink(sink).givenFields ?? []]
    this.paths = Record.map(
      all,
      (value, property) =>
        pathsIn(value).filter(([first]) =>
          first !== undefined && !(property === "template" ? ["id"] : given).includes(String(first))
        )
    )
    const templates = this.templates = Record.filter(
      Record.map(all, (value, key) => storable(key, value)),
      (one) => one !== undefined
    )
    const format = { sql, type: sink?.type ?? "", templates, paths: Object.values(this.paths).flat().map(shownPath) }
    const { serial: _, ...first } = this.read("") ?? { ...format, serial: 0 }
    const id = shortDigest(first) === shortDigest(format) ? "" : shortDigest(format)
    this.current = id || undefined
    if (this.read(id) !== undefined) return
    const serialOf = (one: string) => this.read(one)?.serial ?? 0
    const others = [...register.notes(this.zone, "format ").keys()].filter((one) => one !== "")
      .sort((one, other) => serialOf(other) - serialOf(one))
    for (const old of others.slice(maxFormats - 2)) register.setNote(this.zone, `format ${old}`, undefined)
    register.setNote(this.zone, `format ${id}`, JSON.stringify({ serial: serialOf(others[0] ?? "") + 1, ...format }))
  }

  private read(id: string): Format | undefined {
    return Option.getOrUndefined(decode(readRoundedJson(this.register.note(this.zone, `format ${id}`) ?? "")))
  }

  fit(stored: Envelope): Fitted {
    if (stored.format === this.current) return { result: stored }
    const former = this.formerOf(stored.format ?? "")
    const { format, redefined, renames, rule } = former
    const isLacking = (path: ReadonlyArray<Step>): boolean =>
      valueAt(stored.fields, path) === null && format?.paths.includes(shownPath(path)) !== true &&
      (rule === undefined || !mayGive(rule.statement, path) || !Object.hasOwn(stored.fields, String(path[0])))
    // If a template has changed together with a field, it gives that field another meaning.
    const isMisread = (name: string, path: ReadonlyArray<Step>): boolean =>
      redefined.some((one) => beginsWith(path, one)) && String(format?.templates[name]) !== String(this.templates[name])
    let fields: Value = stored.fields
    const unfit = new Map<string, ReadonlyArray<Step>>()
    for (const [name, paths] of Object.entries(this.paths)) {
      for (const path of paths) {
        const [from, to] = renames.find(([, one]) => beginsWith(path, one)) ?? []
        if (from !== undefined && to !== undefined) fields = withPart(fields, to, valueAt(stored.fields, from))
        else if (isLacking(path) || isMisread(name, path)) unfit.set(name, path)
      }
    }
    const result = fields === stored.fields || !isMap(fields) ? stored : withFields(stored, fields)
    const [lacking] = unfit.values()
    if (lacking === undefined) return { result }
    const names = [...unfit.keys()]
    const definition = getOrInsert(former.definitions, names.join(), () => this.definitionOf(former, names))
    return definition === undefined ? { result, lacks: `\${${shownPath(lacking)}}` } : { result, former: definition }
  }

  private formerOf(id: string): Former {
    const known = this.formers.get(id)
    if (known !== undefined) return known
    const format = this.read(id)
    const parsed = format && parseRule(format.sql)
    const rule = parsed === undefined || "message" in parsed ? undefined : parsed
    const renames = rule === undefined ? [] : renamesOf(rule.statement, this.present.rule.statement)
    const redefined = rule === undefined ? [] : redefinedIn(rule.statement, this.present.rule.statement)
    const former = { format, rule, renames, redefined, definitions: new Map() }
    // The record of another node may still be on its way.
    if (format !== undefined) this.formers.set(id, former)
    return former
  }

  /** The present settings with these templates of the former format. Undefined if it has none for this type of sink. */
  private definitionOf({ format, rule }: Former, names: ReadonlyArray<string>): RuleDefinition | undefined {
    let { settings, sink } = this.present
    if (format === undefined || rule === undefined || format.type !== (sink?.type ?? "")) return undefined
    for (const name of names) {
      const value = format.templates[name]
      if (value === undefined) return undefined
      if (sink === undefined || name === "template") settings = { ...settings, [name]: value }
      else if (name === "url") sink = { ...sink, url: originIn(sink.url) + String(value) }
      else if (name === "headers") sink = { ...sink, headers: sink.headers.filter((one) => pathsIn(one).length === 0) }
      else sink = { ...sink, [name]: value }
    }
    return { settings, rule, sink }
  }
}
