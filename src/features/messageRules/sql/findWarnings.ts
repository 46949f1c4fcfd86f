// Finds the parts of a message rule that are valid SQL, but cannot do what their writer meant: names that do not exist,
// indexes that find nothing, conditions that never change. Pure. It changes nothing about how the rule runs.
import { nearest } from "../../../config/suggest.ts"
import { matches, validateTopicFilter } from "../../../mqtt/Topic.ts"
import { eventOf, isEventSource } from "../sources.ts"
import { type Fields, fieldsOf, fieldsOfEmqxOnly, isFieldName, keysOfField, type Kind } from "./fields.ts"
import { isNumeric, numericOf } from "./numbers.ts"
import {
  allWithin,
  type Comparison,
  constantOf,
  type Expression,
  type ExpressionOf,
  operandsOf,
  pathOf,
  type Selection,
  type Statement
} from "./Syntax.ts"
import { areEqual, isList, isMap, jsonOf, type Value } from "./Value.ts"

export interface Warning {
  readonly at: number
  readonly message: string
  /** False if the writer may have meant it. */
  readonly isCertain: boolean
  /** The field that does not exist. */
  readonly field?: string
  /** The key of the payload that the writer may have meant. */
  readonly key?: string
}

export const findWarnings = (statement: Statement, sql: string): ReadonlyArray<Warning> =>
  new Checker(statement, sql).check()

const kindOfValue = (value: Value): Kind =>
  isNumeric(value)
    ? "number"
    : typeof value === "string"
    ? "text"
    : typeof value === "boolean"
    ? "boolean"
    : isList(value)
    ? "list"
    : isMap(value)
    ? "map"
    : "any"

const described: { readonly [K in Kind]: string } = {
  number: "a number",
  text: "a text",
  boolean: "true or false",
  list: "a list",
  map: "a map",
  any: "a value"
}

const testsForMissing = /^(?:is_(?:not_)?null|coalesce)/
const rootOf = (expression: Expression): Expression => expression.kind === "part" ? rootOf(expression.from) : expression

const uses = (expression: Expression, name: string): boolean =>
  allWithin(expression).some((one) => one.kind === "name" && one.name === name)

class Checker {
  private readonly statement: Statement
  private readonly sql: string
  private readonly sources: ReadonlyArray<string>
  private readonly fields: Fields
  /** The names that AS has given so far. */
  private readonly names = new Map<string, Kind>()
  private readonly found: Array<Warning> = []

  constructor(statement: Statement, sql: string) {
    this.statement = statement
    this.sql = sql
    this.sources = statement.sources.map(({ text }) => text)
    this.fields = fieldsOf(this.sources)
  }

  check(): ReadonlyArray<Warning> {
    const { each, selections, sources, where } = this.statement
    for (const { at, text } of sources) {
      if (/^\$(?:event|bridge)s?\//i.test(text) && !/^\$(?:events|bridges)\//.test(text)) {
        this.add(at, `"${text}" is an ordinary topic. Write "$events/…" or "$bridges/…"`)
      }
    }
    this.selections(selections)
    if (each !== undefined) {
      this.expression(each.list)
      const kind = this.kindOf(each.list)
      if (kind !== "any" && kind !== "list") {
        this.add(each.list.at, `FOREACH needs a list, and this is ${described[kind]}`)
      }
      this.names.set(each.name, "list")
    }
    this.condition(where)
    if (each !== undefined) {
      this.names.set(each.name, "any")
      this.condition(each.condition)
      this.selections(each.selections)
    }
    return this.found.toSorted((a, b) => a.at - b.at)
  }

  private add(at: number, message: string, isCertain = true, more: Pick<Warning, "field" | "key"> = {}): void {
    this.found.push({ at, message, isCertain, ...more })
  }

  private selections(selections: ReadonlyArray<Selection>): void {
    const given = new Set<string>()
    for (const selection of selections) {
      if (selection === "*") continue
      const { expression, naming, path } = selection
      const [name] = path
      this.expression(expression)
      if (naming === "bare" && path.length === 1 && expression.kind === "name" && this.fields.has(name)) {
        this.add(expression.at, `${expression.name} gets the name ${name}. Write a comma or AS between them`, false)
      }
      if (path.length === 1 && given.has(name) && !uses(expression, name)) {
        this.add(expression.at, `the result has ${name} already, and this value replaces it`, false)
      }
      if (path.length === 1 && naming !== "none") given.add(name)
      if (naming !== "none") this.names.set(name, path.length === 1 ? this.kindOf(expression) : "any")
    }
  }

  private condition(expression: Expression | undefined): void {
    if (expression === undefined) return
    this.needsBoolean(expression)
    this.expression(expression)
  }

  private needsBoolean(expression: Expression): void {
    const kind = this.kindOf(expression)
    if (kind === "any" || kind === "boolean") return
    this.add(expression.at, `this is ${described[kind]} and not a condition, so it is never true`)
  }

  private kindOf(expression: Expression): Kind {
    switch (expression.kind) {
      case "constant":
        return kindOfValue(expression.value)
      case "name":
        return this.names.get(expression.name) ?? this.fields.get(expression.name) ?? "any"
      case "part":
        return this.fieldOf(expression.from) === "flags" ? "boolean" : "any"
      case "range":
      case "list":
        return "list"
      case "negative":
        return "number"
      case "arithmetic":
        return expression.sign === "+" ? "any" : "number"
      case "call":
      case "case":
        return "any"
      default:
        return "boolean"
    }
  }

  /** Undefined: the expression is not a field of the message or event. */
  private fieldOf(expression: Expression): string | undefined {
    return expression.kind === "name" && !this.names.has(expression.name) && this.fields.has(expression.name)
      ? expression.name
      : undefined
  }

  private expression(expression: Expression, mayBeMissing = false): void {
    if (expression.kind === "arithmetic" && this.isKeyWithDash(expression)) {
      // The halves of the key get no warnings of their own.
      const { left } = expression
      return this.expression(left.kind === "part" ? left.from : left)
    }
    this.own(expression, mayBeMissing)
    const isTest = expression.kind === "is null" ||
      (expression.kind === "call" && testsForMissing.test(expression.name))
    for (const operand of operandsOf(expression)) this.expression(operand, isTest)
  }

  /** Checks the expression without its operands. */
  private own(expression: Expression, mayBeMissing: boolean): void {
    const { at } = expression
    switch (expression.kind) {
      case "constant":
        return this.quoted(expression)
      case "name":
        return this.name(expression, mayBeMissing)
      case "part":
        return this.part(expression)
      case "range":
        if (expression.first === 0 || expression.last === 0) this.add(at, "lists count from 1, so this range is null")
        else if (expression.first > expression.last && expression.first * expression.last > 0) {
          this.add(at, "this range ends before it begins, so it is empty")
        }
        return
      case "and":
      case "or":
      case "not":
        return operandsOf(expression).forEach((one) => this.needsBoolean(one))
      case "arithmetic":
        return this.arithmetic(expression)
      case "comparison":
        return this.compared(expression, expression.left, [expression.right])
      case "in":
        return this.compared({ at, sign: "=" }, expression.operand, expression.list)
      case "case": {
        const whens = expression.branches.map(([when]) => when)
        if (expression.subject === undefined) return whens.forEach((one) => this.needsBoolean(one))
        return this.compared({ at, sign: "=" }, expression.subject, whens)
      }
      case "call": {
        const warning = expression.called.warning?.(expression.operands.map(constantOf))
        if (warning !== undefined) this.add(at, `${expression.name}: ${warning}`)
        return this.reasons(expression.operands)
      }
      default:
        return
    }
  }

  private quoted({ at, hasDoubleQuotes, value }: ExpressionOf<"constant">): void {
    if (hasDoubleQuotes !== true || typeof value !== "string") return
    if (value.startsWith("payload.")) this.add(at, `"${value}" is a text. Put quotes around single keys only`)
    else if (this.names.has(value) || this.fields.has(value)) {
      this.add(at, `"${value}" is a text here, but a field in EMQX. Write '${value}' or ${value}`, false)
    }
  }

  private name({ at, name }: ExpressionOf<"name">, mayBeMissing: boolean): void {
    if (this.names.has(name) || this.fields.has(name)) return
    const { each, selections } = this.statement
    const near = name.length < 3 ? undefined : nearest(name, [...this.names.keys(), ...this.fields.keys()])
    const isSelected = [...selections, ...each?.selections ?? []].some((one) =>
      one !== "*" && one.naming !== "none" && one.path[0] === name
    )
    const advice = isSelected
      ? "AS gives this name only later"
      : name === "item" && each !== undefined
      ? `The element is called ${each.name}`
      : fieldsOfEmqxOnly.has(name)
      ? "Only EMQX has it"
      : isFieldName(name)
      ? "Only other sources have it"
      : near !== undefined
      ? `Did you mean ${near}?`
      : this.fields.has("payload")
      ? `Did you mean payload.${name}, or the text '${name}'?`
      : `Did you mean the text '${name}'?`
    this.add(at, `there is no field ${name} here, so it is always null. ${advice}`, !mayBeMissing, { field: name })
  }

  private part({ at, from, step }: ExpressionOf<"part">): void {
    const key = constantOf(step)
    const kind = this.kindOf(from)
    const field = this.fieldOf(from)
    const keys = keysOfField.get(field ?? "")
    const isElement = from.kind === "name" && from.name === this.statement.each?.name
    if (key !== undefined && typeof key !== "string" && (key === 0 || !Number.isInteger(key))) {
      this.add(step.at, `the index ${jsonOf(key)} is always null: lists count from 1, and -1 is the last element`)
    } else if (kind === "number" || kind === "boolean" || (kind === "text" && field !== undefined)) {
      const advice = field === "topic" ? ". topic(1) is its first level" : ""
      this.add(at, `this is ${described[kind]} and has no parts, so the value is always null${advice}`)
    } else if (kind === "list" && typeof key === "string") {
      const advice = isElement ? ". WHERE sees the whole list of FOREACH, and INCASE sees each element" : ""
      this.add(step.at, `a list has no key ${key}, so the value is always null${advice}`)
    } else if (keys !== undefined && key !== undefined && !keys.some((one) => one === key)) {
      this.add(step.at, `${field} has no key ${jsonOf(key)}, only ${keys.join(", ")}`)
    }
  }

  /** `payload.AM2301-2.Humidity` is read as a subtraction. Returns true if it has reported that. */
  private isKeyWithDash({ at, right, sign }: ExpressionOf<"arithmetic">): boolean {
    if (sign !== "-") return false
    const before = /(?<=\.)[\p{L}\p{N}_$-]+$/u.exec(this.sql.slice(Math.max(0, at - 200), at))?.[0]
    const after = /^[\p{L}\p{N}_$]+(?:-[\p{L}\p{N}_$]+)*/u.exec(this.sql.slice(at + 1, at + 200))?.[0]
    const start = rootOf(right.kind === "arithmetic" ? right.left : right)
    if (before === undefined || after === undefined || start.at !== at + 1) return false
    const kind = this.kindOf(start)
    const isUnknown = start.kind === "name" && !this.names.has(start.name) && !this.fields.has(start.name)
    const isCertain = isUnknown || (this.fieldOf(start) !== undefined && kind === "text") ||
      (kind === "number" && this.sql[start.at + after.length] === "." && right.kind !== "constant")
    if (!isCertain && !(start.kind === "constant" && /^\d+(?![\d.])/.test(this.sql.slice(at + 1, at + 200)))) {
      return false
    }
    const key = `${before}-${after}`
    if (this.found.at(-1)?.key === key) return true
    const message = `${key} is a subtraction. Write "${key}" in quotes for a key, or spaces around the minus`
    this.add(at, message, isCertain, { key })
    return true
  }

  private arithmetic({ at, left, right, sign }: ExpressionOf<"arithmetic">): void {
    if (constantOf(right) === 0 && (sign === "/" || sign === "div" || sign === "mod")) {
      return this.add(at, "a division by 0 is always null")
    }
    for (const operand of [left, right]) {
      const value = constantOf(operand)
      if (value === null || (value !== undefined && sign !== "+" && numericOf(value) === undefined)) {
        this.add(operand.at, `${jsonOf(value)} is not a number, so the result is always null`)
      }
    }
  }

  private compared(
    { at, sign }: Pick<ExpressionOf<"comparison">, "at" | "sign">,
    left: Expression,
    others: ReadonlyArray<Expression>
  ): void {
    const side = (one: Expression) => ({ kind: this.kindOf(one), field: this.fieldOf(one), value: constantOf(one) })
    for (const right of others) {
      const warning = comparisonWarning(sign, side(left), side(right), this.sources)
      if (warning !== undefined) this.add(others.length === 1 ? at : right.at, warning)
    }
    this.reasons([left, ...others])
  }

  /** Checks the words among the operands if one of the others is the reason of an event. */
  private reasons(operands: ReadonlyArray<Expression>): void {
    if (!operands.some((one) => pathOf(one)?.at(-1) === "reason" || uses(one, "reason"))) return
    for (const operand of operands) {
      const value = constantOf(operand)
      for (const word of isList(value) ? value : [value]) {
        const warning = typeof word === "string" ? reasonWarning(word, this.sources) : undefined
        if (warning !== undefined) this.add(operand.at, warning, false)
      }
    }
  }
}

// --- comparisons whose result is the same for every message ----------------------------------------------------------

/** One side of a comparison, as far as it is known without a message. */
interface Side {
  readonly kind: Kind
  readonly field: string | undefined
  /** Undefined: it is not a constant. */
  readonly value: Value | undefined
}

const eventsOf = (sources: ReadonlyArray<string>) => sources.filter(isEventSource).map(eventOf)

const comparisonWarning = (
  sign: Comparison,
  left: Side,
  right: Side,
  sources: ReadonlyArray<string>
): string | undefined => {
  if (sign === "=~") {
    if (typeof right.value !== "string") return undefined
    if (!validateTopicFilter(right.value)) return `${jsonOf(right.value)} is not a topic filter`
    return /^\^|\.\*|\$$|\/\*$/.test(right.value)
      ? "=~ takes a topic filter with + and #. Use regex_match for a regular expression"
      : undefined
  }
  const isOrder = sign !== "=" && sign !== "!="
  for (const { kind, value } of isOrder ? [left, right] : []) {
    if (value === null || kind === "list" || kind === "map") {
      return `${value === null ? "null" : `a ${kind}`} has no order, so ${sign} is never true`
    }
  }
  return withConstant(left, right.value, isOrder, sources) ?? withConstant(right, left.value, isOrder, sources)
}

const withConstant = (
  { field, kind }: Side,
  value: Value | undefined,
  isOrder: boolean,
  sources: ReadonlyArray<string>
): string | undefined => {
  if (value === undefined || value === null) return undefined
  const never = (why: string) => `${why}, so the comparison with ${jsonOf(value)} always has the same result`
  if (kind === "number" && numericOf(value) === undefined) return never("the other side is a number")
  if (kind === "boolean" && !areEqual(value, true) && !areEqual(value, false)) {
    return never("the other side is true or false")
  }
  if ((kind === "list" || kind === "map") && typeof value !== "object") return never(`the other side is a ${kind}`)
  if (isOrder) return undefined
  if (field === "qos" && ![0, 1, 2].some((qos) => areEqual(value, qos))) return never("qos is 0, 1 or 2")
  if (typeof value !== "string") return undefined
  const events = eventsOf(sources)
  if (field === "event") {
    const names = sources.map((source) =>
      isEventSource(source) ? eventOf(source)?.replace("_", ".") : "message.publish"
    )
    return names.includes(value) ? undefined : never(`event is ${[...new Set(names)].join(" or ")}`)
  }
  // The topic of a subscription is a filter.
  if (field !== "topic" || events.some((event) => event?.startsWith("session"))) return undefined
  if (/[+#]/.test(value)) return `a topic has no wildcards. Write topic =~ '${value}' to match a filter`
  const isOutside = sources.every((source) => !/^\$(?:events|bridges)\//.test(source) && !matches(source, value))
  return isOutside ? never("no filter after FROM matches this topic") : undefined
}

/** The reasons of EMQX for the end of a connection, and the words of this broker for them. */
const ofConnections: ReadonlyMap<string, string> = new Map([
  ["takenover", "conflict"],
  ["takeovered", "conflict"],
  ["discarded", "conflict"],
  ["kicked", "kick"],
  ["tcp_closed", "closed"],
  ["ssl_closed", "closed"]
])

const ofDeliveries: ReadonlyMap<string, string> = new Map([
  ["queue_full", "the queue is full"],
  ["qos0_msg", "QoS 0, and the client is away"]
])

const ofEmqxOnly = ["no_local", "expired", "receive_maximum_exceeded", "packet_identifier_inuse"]

/** Returns a warning if `word` is a reason that only EMQX gives for these sources. */
const reasonWarning = (word: string, sources: ReadonlyArray<string>): string | undefined => {
  const events = eventsOf(sources)
  const isEnd = events.includes("client_disconnected") || sources.some((source) => source.startsWith("$SYS/"))
  const isDrop = events.some((event) => event?.endsWith("dropped"))
  const own = (isEnd ? ofConnections.get(word) : undefined) ?? (isDrop ? ofDeliveries.get(word) : undefined)
  if (own !== undefined) return `the reason '${word}' never occurs here. This broker says '${own}'`
  return isDrop && ofEmqxOnly.includes(word) ? `the reason '${word}' never occurs here` : undefined
}
