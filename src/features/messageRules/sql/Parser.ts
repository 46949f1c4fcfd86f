// A recursive descent parser for the SQL of a message rule. Pure. For any text it returns a statement or throws a
// RuleSyntaxError with a location. It never hangs.
import { nearest } from "../../../config/suggest.ts"
import { parseSharedFilter, validateTopicFilter } from "../../../mqtt/Topic.ts"
import { isFieldName } from "./fields.ts"
import { functions, whyMissing } from "./functions.ts"
import { isNumeric, negated, numericOf } from "./numbers.ts"
import {
  type Arithmetic,
  type Comparison,
  constantOf,
  type Each,
  type Expression,
  type Path,
  pathOf,
  type Selected,
  type Selection,
  type Statement
} from "./Syntax.ts"
import { isKeyword, RuleSyntaxError, Tokens } from "./tokens.ts"
import type { Step, Value } from "./Value.ts"

/** A deeper expression is refused, because the parser and the functions call themselves for each level. */
const deepest = 100
/** Limit of operators such as + and [1] in one rule. Their functions call each other too. */
const maxOperators = 1_000
const longestRange = 100_000

type Signs<Sign> = ReadonlyMap<string, Sign>

const comparisons: Signs<Comparison> = new Map<string, Comparison>([
  ...(["=", "!=", "<", "<=", ">", ">=", "=~"] as const).map((sign) => [sign, sign] as const),
  ["==", "="],
  ["<>", "!="]
])
const sums: Signs<Arithmetic> = new Map([["+", "+"], ["-", "-"]])
const products: Signs<Arithmetic> = new Map([["*", "*"], ["/", "/"], ["div", "div"], ["mod", "mod"], ["%", "mod"]])
const words: ReadonlyMap<string, Value> = new Map([["null", null], ["true", true], ["false", false]])

const constant = (at: number, value: Value): Expression => ({ kind: "constant", at, value })

/** `NOT a IN (…)` is `a NOT IN (…)`, which does not match if `a` is missing. */
const not = (at: number, operand: Expression): Expression =>
  operand.kind === "in" ? { ...operand, isNegated: !operand.isNegated } : { kind: "not", at, operand }

export class Parser {
  private readonly tokens: Tokens
  /** The names that AS has given so far. */
  private readonly names = new Set<string>()
  private depth = 0
  private operators = 0

  /** Throws RuleSyntaxError. */
  constructor(sql: string) {
    this.tokens = new Tokens(sql)
  }

  // --- the statement -----------------------------------------------------------------------------------------------

  statement(): Statement {
    const { tokens } = this
    const isEach = tokens.skip("foreach")
    if (!isEach) tokens.expect("select")
    const selections = this.separated(() => this.selection(isEach))
    const each = isEach ? this.each(selections.pop()) : undefined
    tokens.expect("from")
    const sources = this.separated(() => this.source())
    const where = tokens.skip("where") ? this.expression() : undefined
    if (tokens.peek().kind !== "end") throw tokens.unexpected("the end of the rule")
    return { selections, where, sources, each }
  }

  /** The text is only what would follow WHERE. */
  condition(): Expression {
    const found = this.expression()
    if (this.tokens.peek().kind !== "end") throw this.tokens.unexpected("the end of the condition")
    return found
  }

  private each(list: Selection | undefined): Each {
    if (list === undefined || list === "*") throw this.tokens.unexpected("a list after FOREACH")
    const name = list.naming === "none" ? "item" : String(list.path.at(-1))
    this.names.add(name)
    const selections = this.tokens.skip("do") ? this.separated(() => this.selection(false)) : []
    const condition = this.tokens.skip("incase") ? this.expression() : undefined
    return { list: list.expression, name, selections, condition }
  }

  /** The list of FOREACH needs no name. */
  private selection(mayBeList: boolean): Selection {
    const { tokens } = this
    if (tokens.skip("*")) return "*"
    const { at } = tokens.peek()
    const expression = this.expression()
    if (tokens.skip("as")) return this.named(expression, "as")
    const next = tokens.peek()
    if (next.kind === "name" || (next.kind === "word" && !isKeyword(next))) return this.named(expression, "bare")
    const path = pathOf(expression.kind === "range" ? expression.from : expression)
    if (path !== undefined) return { expression, path, naming: "none" }
    if (mayBeList && !tokens.is(",")) return { expression, path: ["item"], naming: "none" }
    throw new RuleSyntaxError(at, "a calculated value needs a name: write AS and a name after it")
  }

  private named(expression: Expression, naming: Selected["naming"]): Selected {
    const { tokens } = this
    const name = this.key()
    const steps: Array<Step> = []
    for (;;) {
      if (tokens.skip(".")) steps.push(this.key())
      else if (tokens.skip("[")) {
        steps.push(this.integer())
        tokens.expect("]")
      } else break
    }
    this.names.add(name)
    return { expression, path: [name, ...steps] satisfies Path, naming }
  }

  private key(): string {
    const { kind } = this.tokens.peek()
    if (kind !== "word" && kind !== "name" && kind !== "text") throw this.tokens.unexpected("a name")
    return this.tokens.take().text
  }

  private integer(): number {
    const { tokens } = this
    const sign = tokens.skip("-") ? -1 : 1
    if (sign === 1) tokens.skip("+")
    const { kind, text } = tokens.peek()
    if (kind !== "number" || !/^\d{1,15}$/.test(text)) throw tokens.unexpected("an integer")
    return sign * Number(tokens.take().text)
  }

  private source(): Statement["sources"][number] {
    const { at, kind, text } = this.tokens.peek()
    if (kind !== "name" && kind !== "text") throw this.tokens.unexpected(`a topic filter in quotes, as in "sensors/#"`)
    this.tokens.take()
    if (!validateTopicFilter(text) || parseSharedFilter(text)?.group !== undefined) {
      throw new RuleSyntaxError(at, `${JSON.stringify(text)} is not a topic filter`)
    }
    return { at, text }
  }

  private separated<A>(one: () => A): Array<A> {
    const all = [one()]
    while (this.tokens.skip(",")) all.push(one())
    return all
  }

  // --- expressions, from the loosest binding to the closest ---------------------------------------------------------

  private expression(): Expression {
    if (++this.depth > deepest) throw new RuleSyntaxError(this.tokens.peek().at, "the rule is nested too deeply")
    const found = this.joined("or", () => this.joined("and", () => this.negation()))
    this.depth--
    return found
  }

  private joined(kind: "and" | "or", operand: () => Expression): Expression {
    const first = operand()
    const operands = [first]
    while (this.tokens.skip(kind)) operands.push(operand())
    return operands.length === 1 ? first : { kind, at: first.at, operands }
  }

  private negation(): Expression {
    const { at } = this.tokens.peek()
    let negations = 0
    while (this.tokens.skip("not")) negations++
    const operand = this.comparison()
    return negations % 2 === 0 ? operand : not(at, operand)
  }

  private comparison(): Expression {
    const { tokens } = this
    const left = this.sum()
    const { at } = tokens.peek()
    const sign = this.sign(comparisons)
    if (sign !== undefined) return { kind: "comparison", at, sign, left, right: this.compared(left) }
    if (tokens.skip("is")) {
      const isNot = tokens.skip("not")
      tokens.expect("null")
      const test: Expression = { kind: "is null", at, operand: left }
      return isNot ? not(at, test) : test
    }
    const isNegated = tokens.is("in", 1) && tokens.skip("not")
    if (!tokens.skip("in")) return left
    return { kind: "in", at, operand: left, list: this.listOf("(", ")", () => this.compared(left, true)), isNegated }
  }

  /** A word in double quotes is a text here, even if it is the name of a field, as in `payload.kind = "event"`. */
  private compared(left: Expression, isInList = false): Expression {
    const { at, kind, text } = this.tokens.peek()
    const right = isInList ? this.expression() : this.sum()
    const isText = kind === "name" && right.kind === "name" && left.kind !== "constant"
    return isText ? { kind: "constant", at, value: text, hasDoubleQuotes: true } : right
  }

  private sign<Sign>(signs: Signs<Sign>): Sign | undefined {
    const { kind, text } = this.tokens.peek()
    const sign = kind === "symbol" || kind === "word" ? signs.get(text.toLowerCase()) : undefined
    if (sign !== undefined) this.tokens.take()
    return sign
  }

  private sum(): Expression {
    return this.chain(sums, () => this.chain(products, () => this.signed()))
  }

  private chain(signs: Signs<Arithmetic>, operand: () => Expression): Expression {
    let left = operand()
    for (;;) {
      const { at } = this.tokens.peek()
      const sign = this.sign(signs)
      if (sign === undefined) return left
      this.countLink()
      left = { kind: "arithmetic", at, sign, left, right: operand() }
    }
  }

  private signed(): Expression {
    const { at } = this.tokens.peek()
    let isNegative = false
    for (let sign = this.sign(sums); sign !== undefined; sign = this.sign(sums)) {
      isNegative = isNegative !== (sign === "-")
    }
    const operand = this.withSteps()
    if (!isNegative) return operand
    const value = constantOf(operand)
    return isNumeric(value) ? constant(at, negated(value)) : { kind: "negative", at, operand }
  }

  /** Reads a value with a path into it, such as `payload.list[1].id`. */
  private withSteps(): Expression {
    const { tokens } = this
    let from = this.primary()
    for (;;) {
      const { at } = from
      if (tokens.skip(".")) from = { kind: "part", at, from, step: constant(tokens.peek().at, this.key()) }
      else if (this.isRange()) from = { kind: "range", at, from, ...this.range() }
      else if (tokens.skip("[")) {
        from = { kind: "part", at, from, step: this.expression() }
        tokens.expect("]")
      } else return from
      this.countLink()
    }
  }

  private countLink(): void {
    if (++this.operators > maxOperators) throw new RuleSyntaxError(this.tokens.peek().at, "the rule is too long")
  }

  private isRange(): boolean {
    return this.tokens.is("[") && this.tokens.is("..", this.tokens.peek(1).kind === "number" ? 2 : 3)
  }

  private range(): { readonly first: number; readonly last: number } {
    this.tokens.expect("[")
    const first = this.integer()
    this.tokens.expect("..")
    const last = this.integer()
    this.tokens.expect("]")
    return { first, last }
  }

  private primary(): Expression {
    const { tokens } = this
    const token = tokens.peek()
    const { at, kind, text } = token
    if (kind === "number") return constant(at, numericOf(tokens.take().text) ?? null)
    if (kind === "text") return constant(at, tokens.take().text)
    if (kind === "name") {
      tokens.take()
      const isName = this.names.has(text) || isFieldName(text)
      return isName ? { kind: "name", at, name: text } : { kind: "constant", at, value: text, hasDoubleQuotes: true }
    }
    if (tokens.skip("(")) {
      const inner = this.expression()
      tokens.expect(")")
      return inner
    }
    if (tokens.is("[")) return this.list(at)
    if (tokens.skip("case")) return this.choice(at)
    const word = text.toLowerCase()
    const isCall = tokens.is("(", 1) && (!isKeyword(token) || functions.has(word))
    if (kind !== "word" || (isKeyword(token) && !words.has(word) && !isCall)) throw tokens.unexpected("a value")
    tokens.take()
    if (isCall) return this.call(at, word)
    return words.has(word) ? constant(at, words.get(word) ?? null) : { kind: "name", at, name: text }
  }

  /** `[1, 'a', qos]` and `[1..5]`. */
  private list(at: number): Expression {
    if (this.isRange()) {
      const { first, last } = this.range()
      const length = last - first + 1
      if (length < 0 || length > longestRange) {
        throw new RuleSyntaxError(at, `a range counts upwards, and has at most ${longestRange} numbers`)
      }
      return constant(at, Array.from({ length }, (_, index) => first + index))
    }
    const operands = this.listOf("[", "]")
    const values = operands.map(constantOf).filter((value) => value !== undefined)
    return values.length === operands.length ? constant(at, values) : { kind: "list", at, operands }
  }

  private call(at: number, name: string): Expression {
    const called = functions.get(name)
    const operands = this.listOf("(", ")")
    if (called === undefined) {
      const near = nearest(name, functions.keys())
      throw new RuleSyntaxError(
        at,
        whyMissing(name) ?? `there is no function ${name}${near === undefined ? "" : `, did you mean ${near}?`}`
      )
    }
    const { fewest, most } = called
    if (operands.length < fewest || operands.length > most) {
      const wanted = fewest === most ? String(fewest) : `${fewest} to ${most}`
      throw new RuleSyntaxError(at, `${name} takes ${wanted} values, not ${operands.length}`)
    }
    const error = called.error?.(operands.map(constantOf))
    if (error !== undefined) throw new RuleSyntaxError(at, `${name}: ${error}`)
    return { kind: "call", at, name, called, operands }
  }

  /** `CASE WHEN a THEN b ELSE c END`, and `CASE x WHEN 1 THEN b END`. */
  private choice(at: number): Expression {
    const { tokens } = this
    const subject = tokens.is("when") ? undefined : this.expression()
    const branches: Array<readonly [Expression, Expression]> = []
    while (tokens.skip("when")) {
      const condition = subject === undefined ? this.expression() : this.compared(subject, true)
      tokens.expect("then")
      branches.push([condition, this.expression()])
    }
    if (branches.length === 0) throw tokens.unexpected("WHEN")
    const otherwise = tokens.skip("else") ? this.expression() : undefined
    tokens.expect("end")
    return { kind: "case", at, subject, branches, otherwise }
  }

  private listOf(opening: string, closing: string, one = () => this.expression()): ReadonlyArray<Expression> {
    this.tokens.expect(opening)
    if (this.tokens.skip(closing)) return []
    const list = this.separated(one)
    this.tokens.expect(closing)
    return list
  }
}
