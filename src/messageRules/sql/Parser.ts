// Reads the SQL of a message rule and makes plain functions of it, so that a rule is parsed once and runs fast. Pure.
// Invariant: for any text it returns a statement or throws a RuleSyntaxError with a location. It never hangs.
import { matches, parseSharedFilter, validateTopicFilter } from "../../mqtt/Topic.ts"
import { nearest } from "../../config/suggest.ts"
import { functions } from "./functions.ts"
import type { RuleFunction } from "./RuleFunction.ts"
import type { Scope } from "./Scope.ts"
import { RuleSyntaxError, type Token, tokensOf } from "./tokens.ts"
import { areEqual, compare, numberOf, partOf, type Step, textOf, type Value } from "./Value.ts"

export type Evaluate = (scope: Scope) => Value

export interface Selection {
  /** Undefined: all fields, `*`. */
  readonly evaluate: Evaluate | undefined
  readonly path: ReadonlyArray<string>
  /** True if AS gives the path. */
  readonly isNamed: boolean
}

export interface Statement {
  readonly selections: ReadonlyArray<Selection>
  readonly where: Evaluate | undefined
  readonly sources: ReadonlyArray<string>
  /** Undefined for SELECT. The last selection of FOREACH is its list. */
  readonly each:
    | {
      readonly name: string
      readonly selections: ReadonlyArray<Selection>
      readonly condition: Evaluate | undefined
    }
    | undefined
}

interface Expression {
  readonly evaluate: Evaluate
  /** Where the value comes from, if it is a field or a part of one. SELECT uses it as the name of the result. */
  readonly path?: ReadonlyArray<string>
  readonly constant?: Value
}

/** A deeper expression is refused, because the parser and the functions call themselves for each level. */
const deepest = 100
/** Limit of operators such as + and [1] in one rule. Their functions call each other too. */
const mostOperators = 1_000

const keywords: ReadonlySet<string> = new Set(
  "select from where as and or not case when then else end div mod foreach do incase in is null true false".split(" ")
)

const known: ReadonlyMap<string, RuleFunction> = functions

const isTrue = (value: Value): boolean => value === true

const comparisons: ReadonlyMap<string, (a: Value, b: Value) => boolean> = new Map([
  ["=", areEqual],
  ["==", areEqual],
  ["<>", (a: Value, b: Value) => !areEqual(a, b)],
  ["!=", (a: Value, b: Value) => !areEqual(a, b)],
  ["<", (a: Value, b: Value) => (compare(a, b) ?? NaN) < 0],
  ["<=", (a: Value, b: Value) => (compare(a, b) ?? NaN) <= 0],
  [">", (a: Value, b: Value) => (compare(a, b) ?? NaN) > 0],
  [">=", (a: Value, b: Value) => (compare(a, b) ?? NaN) >= 0],
  ["=~", (a: Value, b: Value) => a !== null && b !== null && matches(textOf(b), textOf(a))]
])

const arithmetic: ReadonlyMap<string, (a: number, b: number) => number> = new Map([
  ["+", (a: number, b: number) => a + b],
  ["-", (a: number, b: number) => a - b],
  ["*", (a: number, b: number) => a * b],
  ["/", (a: number, b: number) => a / b],
  ["div", (a: number, b: number) => Math.trunc(a / b)],
  ["mod", (a: number, b: number) => a % b],
  ["%", (a: number, b: number) => a % b]
])

/** `+` joins texts. A result without a value, such as that of a division by 0, is null. */
const calculated = (sign: string): (a: Value, b: Value) => Value => {
  const calculate = arithmetic.get(sign)
  return (a, b) => {
    if (a === null || b === null) return null
    if (sign === "+" && (typeof a === "string" || typeof b === "string")) return textOf(a) + textOf(b)
    const [left, right] = [numberOf(a), numberOf(b)]
    const result = left === undefined || right === undefined ? undefined : calculate?.(left, right)
    return result !== undefined && Number.isFinite(result) ? result : null
  }
}

export class Parser {
  private readonly tokens: ReadonlyArray<Token>
  private next = 0
  private depth = 0
  private operators = 0

  /** Throws RuleSyntaxError. */
  constructor(sql: string) {
    this.tokens = tokensOf(sql)
  }

  // --- the statement -----------------------------------------------------------------------------------------------

  statement(): Statement {
    const isEach = this.skipWord("foreach")
    if (!isEach) this.expectWord("select")
    const selections = this.selections()
    const last = selections.at(-1)
    const each = isEach ? this.each(last) : undefined
    this.expectWord("from")
    const sources = [this.source()]
    while (this.skipSymbol(",")) sources.push(this.source())
    const where = this.skipWord("where") ? this.expression().evaluate : undefined
    if (this.token.kind !== "end") throw this.unexpected("the end of the rule")
    return { selections, where, sources, each }
  }

  private each(list: Selection | undefined): NonNullable<Statement["each"]> {
    if (list?.evaluate === undefined) throw this.unexpected("a list after FOREACH")
    const selections = this.skipWord("do") ? this.selections() : []
    const condition = this.skipWord("incase") ? this.expression().evaluate : undefined
    return { name: list.isNamed ? list.path.at(-1) ?? "item" : "item", selections, condition }
  }

  private selections(): ReadonlyArray<Selection> {
    const found = [this.selection()]
    while (this.skipSymbol(",")) found.push(this.selection())
    return found
  }

  private selection(): Selection {
    if (this.skipSymbol("*")) return { evaluate: undefined, path: [], isNamed: false }
    const { at } = this.token
    const { evaluate, path } = this.expression()
    if (this.skipWord("as")) return { evaluate, path: this.alias(), isNamed: true }
    if (path === undefined) {
      throw new RuleSyntaxError(at, "a calculated value needs a name: write AS and a name after it")
    }
    return { evaluate, path, isNamed: false }
  }

  private alias(): ReadonlyArray<string> {
    const path = [this.key()]
    while (this.skipSymbol(".")) path.push(this.key())
    return path
  }

  private key(): string {
    const { kind, text } = this.token
    if (kind !== "word" && kind !== "name" && kind !== "text") throw this.unexpected("a name")
    this.next++
    return text
  }

  private source(): string {
    const { at, kind, text } = this.token
    if (kind !== "name" && kind !== "text") throw this.unexpected(`a topic filter in quotes, as in "sensors/#"`)
    this.next++
    if (!validateTopicFilter(text) || parseSharedFilter(text)?.group !== undefined) {
      throw new RuleSyntaxError(at, `${JSON.stringify(text)} is not a topic filter`)
    }
    return text
  }

  // --- expressions, from the loosest binding to the closest ---------------------------------------------------------

  private expression(): Expression {
    if (++this.depth > deepest) throw new RuleSyntaxError(this.token.at, "the rule is nested too deeply")
    const found = this.joined("or", () => this.joined("and", () => this.negated()))
    this.depth--
    return found
  }

  private joined(word: "and" | "or", operand: () => Expression): Expression {
    const first = operand()
    if (!this.isWord(word)) return first
    const all = [first.evaluate]
    while (this.skipWord(word)) all.push(operand().evaluate)
    return {
      evaluate: word === "and"
        ? (scope) => all.every((one) => isTrue(one(scope)))
        : (scope) => all.some((one) => isTrue(one(scope)))
    }
  }

  private negated(): Expression {
    let negations = 0
    while (this.skipWord("not")) negations++
    const { evaluate, ...more } = this.comparison()
    return negations % 2 === 0 ? { evaluate, ...more } : { evaluate: (scope) => !isTrue(evaluate(scope)) }
  }

  private comparison(): Expression {
    const left = this.sum()
    const compared = comparisons.get(this.token.kind === "symbol" ? this.token.text : "")
    if (compared !== undefined) {
      this.next++
      const right = this.sum().evaluate
      return { evaluate: (scope) => compared(left.evaluate(scope), right(scope)) }
    }
    if (this.skipWord("is")) {
      const isNot = this.skipWord("not")
      this.expectWord("null")
      return { evaluate: (scope) => (left.evaluate(scope) === null) !== isNot }
    }
    if (this.skipWord("in")) {
      const list = this.listOf("(", ")")
      return {
        evaluate: (scope) => {
          const value = left.evaluate(scope)
          return list.some((one) => areEqual(one.evaluate(scope), value))
        }
      }
    }
    return left
  }

  private sum(): Expression {
    return this.chain(["+", "-"], () => this.chain(["*", "/", "%", "div", "mod"], () => this.signed()))
  }

  private chain(signs: ReadonlyArray<string>, operand: () => Expression): Expression {
    let left = operand()
    for (;;) {
      const { kind, text } = this.token
      const sign = text.toLowerCase()
      if ((kind !== "symbol" && kind !== "word") || !signs.includes(sign)) return left
      this.next++
      this.countLink()
      const calculate = calculated(sign)
      const first = left.evaluate
      const second = operand().evaluate
      left = { evaluate: (scope) => calculate(first(scope), second(scope)) }
    }
  }

  private signed(): Expression {
    let isNegative = false
    while (this.token.kind === "symbol" && (this.token.text === "-" || this.token.text === "+")) {
      if (this.token.text === "-") isNegative = !isNegative
      this.next++
    }
    const operand = this.withSteps()
    if (!isNegative) return operand
    const { evaluate } = operand
    return {
      evaluate: (scope) => {
        const number = numberOf(evaluate(scope))
        return number === undefined ? null : -number
      }
    }
  }

  /** Reads a value with a path into it, such as `payload.list[1].id`. A text along the path is parsed as JSON. */
  private withSteps(): Expression {
    let found = this.primary()
    for (;;) {
      const step = this.skipSymbol(".") ? this.key() : this.skipSymbol("[") ? this.index() : undefined
      if (step === undefined) return found
      this.countLink()
      const { evaluate: from, path } = found
      const evaluate: Evaluate = typeof step === "object"
        ? (scope) => {
          const at = step.evaluate(scope)
          return typeof at === "number" || typeof at === "string" ? part(scope, from(scope), at) : null
        }
        : (scope) => part(scope, from(scope), step)
      found = path !== undefined && typeof step === "string" ? { evaluate, path: [...path, step] } : { evaluate }
    }
  }

  private countLink(): void {
    if (++this.operators > mostOperators) throw new RuleSyntaxError(this.token.at, "the rule is too long")
  }

  private index(): Expression {
    const found = this.expression()
    this.expectSymbol("]")
    return found
  }

  private primary(): Expression {
    const { at, kind, text } = this.token
    if (kind === "number") {
      this.next++
      return constantOf(Number(text))
    }
    if (kind === "text" || kind === "name") {
      this.next++
      return constantOf(text)
    }
    if (this.skipSymbol("(")) {
      const { evaluate } = this.expression()
      this.expectSymbol(")")
      return { evaluate }
    }
    if (this.isSymbol("[")) {
      const list = this.listOf("[", "]")
      return { evaluate: (scope) => list.map((one) => one.evaluate(scope)) }
    }
    if (kind !== "word") throw this.unexpected("a value")
    const word = text.toLowerCase()
    if (word === "case") return this.choice()
    if (word === "null" || word === "true" || word === "false") {
      this.next++
      return constantOf(word === "null" ? null : word === "true")
    }
    if (keywords.has(word)) throw this.unexpected("a value")
    this.next++
    if (this.isSymbol("(")) return this.call(at, word)
    return { evaluate: (scope) => scope.get(text), path: [text] }
  }

  private call(at: number, name: string): Expression {
    const found: RuleFunction | undefined = known.get(name)
    const given = this.listOf("(", ")")
    if (found === undefined) {
      const near = nearest(name, [...functions.keys()])
      throw new RuleSyntaxError(
        at,
        `there is no function ${name}${near === undefined ? "" : `, did you mean ${near}?`}`
      )
    }
    const { fewest, most } = found
    if (given.length < fewest || given.length > most) {
      const wanted = fewest === most ? String(fewest) : `${fewest} to ${most}`
      throw new RuleSyntaxError(at, `${name} takes ${wanted} values, not ${given.length}`)
    }
    const fault = found.fault?.(given.map(({ constant }) => constant))
    if (fault !== undefined) throw new RuleSyntaxError(at, `${name}: ${fault}`)
    const values = given.map(({ evaluate }) => evaluate)
    const call = "call" in found ? found.call : found.callExactly
    return { evaluate: (scope) => call(values.map((one) => one(scope)), scope) ?? null }
  }

  /** `CASE WHEN a THEN b ELSE c END`, and `CASE x WHEN 1 THEN b END`. */
  private choice(): Expression {
    this.next++
    const subject = this.isWord("when") ? undefined : this.expression().evaluate
    const branches: Array<readonly [Evaluate, Evaluate]> = []
    while (this.skipWord("when")) {
      const condition = this.expression().evaluate
      this.expectWord("then")
      branches.push([condition, this.expression().evaluate])
    }
    if (branches.length === 0) throw this.unexpected("WHEN")
    const otherwise = this.skipWord("else") ? this.expression().evaluate : () => null
    this.expectWord("end")
    return {
      evaluate: (scope) => {
        const value = subject?.(scope)
        const branch = branches.find(([condition]) =>
          value === undefined ? isTrue(condition(scope)) : areEqual(value, condition(scope))
        )
        return (branch?.[1] ?? otherwise)(scope)
      }
    }
  }

  private listOf(opening: string, closing: string): ReadonlyArray<Expression> {
    this.expectSymbol(opening)
    const list: Array<Expression> = []
    if (this.skipSymbol(closing)) return list
    do list.push(this.expression())
    while (this.skipSymbol(","))
    this.expectSymbol(closing)
    return list
  }

  // --- tokens ------------------------------------------------------------------------------------------------------

  private get token(): Token {
    return this.tokens[Math.min(this.next, this.tokens.length - 1)] as Token
  }

  private isWord(word: string): boolean {
    return this.token.kind === "word" && this.token.text.toLowerCase() === word
  }

  private isSymbol(symbol: string): boolean {
    return this.token.kind === "symbol" && this.token.text === symbol
  }

  private skipWord(word: string): boolean {
    if (!this.isWord(word)) return false
    this.next++
    return true
  }

  private skipSymbol(symbol: string): boolean {
    if (!this.isSymbol(symbol)) return false
    this.next++
    return true
  }

  private expectWord(word: string): void {
    if (!this.skipWord(word)) throw this.unexpected(word.toUpperCase())
  }

  private expectSymbol(symbol: string): void {
    if (!this.skipSymbol(symbol)) throw this.unexpected(symbol)
  }

  private unexpected(wanted: string): RuleSyntaxError {
    const { at, kind, text } = this.token
    return new RuleSyntaxError(
      at,
      `expected ${wanted}, got ${kind === "end" ? "the end of the rule" : JSON.stringify(text)}`
    )
  }
}

const constantOf = (constant: Value): Expression => ({ evaluate: () => constant, constant })

const part = (scope: Scope, value: Value, step: Step): Value =>
  partOf(typeof value === "string" ? scope.json.read(value) : value, step)
