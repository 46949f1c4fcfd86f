// Makes plain functions of the expressions of a message rule, so that a rule is parsed once and runs fast. Undefined
// stands for a missing value. Pure. Work that depends on the size of a value is charged to the budget of the scope.
import { matches } from "../../../mqtt/Topic.ts"
import { type Budget, jsonSteps, RuleLimit } from "./Budget.ts"
import { concatenated } from "./functions/conversions.ts"
import { doubleOf, integerValue, negated, type Numeric, numericOf } from "./numbers.ts"
import type { Scope } from "./Scope.ts"
import {
  allWithin,
  type Arithmetic,
  type Comparison,
  constantOf,
  type Expression,
  type ExpressionOf,
  type Selection
} from "./Syntax.ts"
import {
  areEqual,
  compare,
  isList,
  isSequence,
  lengthOf,
  newMap,
  partOf,
  setPart,
  sizeOf,
  textOf,
  type Value,
  withPart
} from "./Value.ts"

export type Evaluate = (scope: Scope) => Value | undefined
type Result = ReturnType<typeof newMap>
export type Select = (scope: Scope, result: Result) => void

interface Named {
  readonly slot: number
  /** True if the value differs for each element of FOREACH. */
  readonly varies: boolean
  /** The meaning that the name had before. A part that this value lacks is looked for there, as in EMQX. */
  readonly hidden: Named | "field" | undefined
}

const isNull = (value: Value | undefined): boolean => value === undefined || value === null

/** Compile the parts of a rule in the order in which they run, because each can use the names of the earlier ones. */
export class Compiler {
  /** The slots that have to be emptied before each element. */
  readonly varyingSlots: Array<number> = []
  private readonly names = new Map<string, Named>()
  private slots = 0
  private isInLoop = false

  /** Begins the part of FOREACH that runs for each element. Returns the slot of the element. */
  enterLoop(element: string): number {
    this.isInLoop = true
    this.names.set(element, { slot: this.slots, varies: true, hidden: undefined })
    return this.slots++
  }

  selection(selection: Selection): Select {
    if (selection === "*") return this.everything()
    const { expression, naming, path } = selection
    const evaluate = this.expression(expression)
    const [name, ...steps] = path
    const slot = naming === "none" ? undefined : this.slotOf(name)
    if (steps.length === 0) {
      return (scope, result) => {
        const value = evaluate(scope)
        result[name] = value ?? null
        if (slot !== undefined) scope.slots[slot] = value
      }
    }
    return (scope, result) => {
      const value = evaluate(scope) ?? null
      setPart(result, path, value, scope.budget)
      if (slot !== undefined) scope.slots[slot] = withPart(scope.slots[slot], steps, value, scope.budget)
    }
  }

  /** `*`. After DO it also has the element, and the names that FOREACH has given. */
  private everything(): Select {
    const named = [...this.names]
    return (scope, result) => {
      for (const name of scope.columns.names) result[name] = scope.get(name)
      for (const [name, { slot }] of named) result[name] = scope.slots[slot] ?? null
    }
  }

  private slotOf(name: string): number {
    const known = this.names.get(name)
    if (known?.hidden !== undefined && known.varies === this.isInLoop) return known.slot
    const slot = this.slots++
    this.names.set(name, { slot, varies: this.isInLoop, hidden: known ?? "field" })
    if (this.isInLoop) this.varyingSlots.push(slot)
    return slot
  }

  expression(expression: Expression): Evaluate {
    const isCheap = expression.kind === "constant" || expression.kind === "name"
    return this.isInLoop && !isCheap && !this.varies(expression) ? this.once(expression) : this.made(expression)
  }

  /** Like `expression`, for an operand of a comparison or a calculation. */
  operand(expression: Expression): Evaluate {
    const evaluate = this.expression(expression)
    return expression.kind === "name" && (expression.name === "payload" || this.names.has(expression.name))
      ? (scope) => scope.operand(evaluate(scope))
      : evaluate
  }

  private varies(expression: Expression): boolean {
    return allWithin(expression).some((one) =>
      one.kind === "name" ? this.names.get(one.name)?.varies : one.kind === "call" && one.called.isVolatile
    )
  }

  /** The first element that needs the value calculates it for all. */
  private once(expression: Expression): Evaluate {
    this.isInLoop = false
    const evaluate = this.made(expression)
    this.isInLoop = true
    const [isKnown, slot] = [this.slots++, this.slots++]
    return (scope) => {
      if (scope.slots[isKnown] === undefined) {
        scope.slots[slot] = evaluate(scope)
        scope.slots[isKnown] = true
      }
      return scope.slots[slot]
    }
  }

  private made(expression: Expression): Evaluate {
    switch (expression.kind) {
      case "constant": {
        const { value } = expression
        return () => value
      }
      case "name":
        return reader(expression.name, this.names.get(expression.name) ?? "field")
      case "part":
        return this.part(expression)
      case "range": {
        const { first, last } = expression
        const from = this.expression(expression.from)
        return (scope) => rangeOf(scope.opened(from(scope)), first, last, scope.budget)
      }
      case "list": {
        const operands = this.all(expression.operands)
        return (scope) => operands.map((one) => one(scope) ?? null)
      }
      case "and": {
        const operands = this.all(expression.operands)
        return (scope) => operands.every((one) => one(scope) === true)
      }
      case "or": {
        const operands = this.all(expression.operands)
        return (scope) => operands.some((one) => one(scope) === true)
      }
      case "not": {
        const operand = this.expression(expression.operand)
        return (scope) => operand(scope) === false
      }
      case "negative": {
        const operand = this.operand(expression.operand)
        return (scope) => {
          const value = operand(scope) ?? null
          scope.budget.spend(sizeOf(value))
          const number = numericOf(value)
          return number === undefined ? undefined : negated(number)
        }
      }
      case "is null": {
        const operand = this.expression(expression.operand)
        return (scope) => isNull(operand(scope))
      }
      case "comparison":
        return this.comparison(expression)
      case "arithmetic": {
        const calculate = calculating(expression.sign)
        const [left, right] = [this.operand(expression.left), this.operand(expression.right)]
        return (scope) => calculate(left(scope), right(scope), scope)
      }
      case "in": {
        const { isNegated } = expression
        const operand = this.operand(expression.operand)
        const list = expression.list.map((one) => this.equalTo(one))
        return (scope) => {
          const value = operand(scope)
          return list.some((isIt) => isIt(value, scope)) ? !isNegated : isNegated && value !== undefined
        }
      }
      case "call":
        return this.call(expression)
      case "case":
        return this.choice(expression)
      default:
        return expression satisfies never
    }
  }

  private all(expressions: ReadonlyArray<Expression>): ReadonlyArray<Evaluate> {
    return expressions.map((one) => this.expression(one))
  }

  private part(expression: ExpressionOf<"part">): Evaluate {
    const steps: Array<Evaluate> = []
    let root: Expression = expression
    for (; root.kind === "part"; root = root.from) steps.unshift(this.expression(root.step))
    const starts = root.kind === "name" ? this.meanings(root.name) : [this.expression(root)]
    return (scope) => {
      for (const start of starts) {
        let found = start(scope)
        for (const evaluate of steps) {
          const step = evaluate(scope)
          if (typeof step === "string" && step.length > 64) scope.budget.spend(step.length)
          found = typeof step === "string" || typeof step === "number" ? partOf(scope.opened(found), step) : undefined
        }
        if (found !== undefined) return found
      }
      return undefined
    }
  }

  private meanings(name: string): ReadonlyArray<Evaluate> {
    const all: Array<Evaluate> = []
    let named: Named["hidden"] = this.names.get(name) ?? "field"
    for (; named !== undefined; named = named === "field" ? undefined : named.hidden) all.push(reader(name, named))
    return all
  }

  /** The word NULL stands for a missing value too. */
  private equalTo(expression: Expression): (value: Value | undefined, scope: Scope) => boolean {
    if (constantOf(expression) === null) return isNull
    const evaluate = this.expression(expression)
    return (value, scope) => {
      const other = evaluate(scope)
      return value === undefined || other === undefined ? value === other : isEqual(value, other, scope)
    }
  }

  private comparison({ left, right, sign }: ExpressionOf<"comparison">): Evaluate {
    const [first, second] = [this.operand(left), this.operand(right)]
    if ((sign === "=" || sign === "!=") && (constantOf(left) === null || constantOf(right) === null)) {
      return (scope) => (isNull(first(scope)) && isNull(second(scope))) === (sign === "=")
    }
    const holds = comparing(sign)
    return (scope) => holds(first(scope), second(scope), scope)
  }

  private call({ called, operands }: ExpressionOf<"call">): Evaluate {
    // In EMQX the word NULL is a name without a value.
    const all = operands.map((one): Evaluate => constantOf(one) === null ? () => undefined : this.expression(one))
    const isCharged = called.isLookup !== true
    return (scope) => {
      const values = all.map((one) => one(scope))
      if (isCharged) { for (const value of values) scope.budget.spend(sizeOf(value)) }
      const result = called.call(values, scope)
      if (isCharged) scope.budget.spend(isList(result) ? lengthOf(result) : sizeOf(result))
      return result
    }
  }

  private choice({ branches, otherwise, subject }: ExpressionOf<"case">): Evaluate {
    const tested = subject === undefined ? undefined : this.operand(subject)
    const all = branches.map(([when, then]) => {
      const condition = tested === undefined ? this.expression(when) : undefined
      const holds: ReturnType<Compiler["equalTo"]> = condition === undefined
        ? this.equalTo(when)
        : (_, scope) => condition(scope) === true
      return { holds, evaluate: this.expression(then) }
    })
    const last = otherwise === undefined ? undefined : this.expression(otherwise)
    return (scope) => {
      const value = tested?.(scope)
      return (all.find(({ holds }) => holds(value, scope))?.evaluate ?? last)?.(scope)
    }
  }
}

/** A field that is null, such as the user name of an anonymous client, counts as missing. */
const reader = (name: string, named: Named | "field"): Evaluate =>
  named === "field" ? (scope) => scope.columns.get(name) ?? undefined : (scope) => scope.slots[named.slot]

// --- operators -------------------------------------------------------------------------------------------------------
// A calculation with integers is exact or throws RuleLimit.

/** The budget is made when it is first needed. */
interface Paying {
  readonly budget: Budget
}

type Test = (a: Value, b: Value, paying: Paying) => boolean

/** Most conditions compare two numbers, or a text with a short one. They need no budget. */
const isEqual: Test = (a, b, paying) =>
  (typeof a === "number" && typeof b === "number") ||
    (typeof a === "string" && typeof b === "string" && b.length < 256)
    ? a === b
    : areEqual(a, b, paying.budget)

const order = (a: Value, b: Value, paying: Paying): number =>
  typeof a === "number" && typeof b === "number" ? a - b : compare(a, b, paying.budget) ?? NaN

const tests: { readonly [Sign in Comparison]: Test } = {
  "=": isEqual,
  "!=": (a, b, paying) => !isEqual(a, b, paying),
  "<": (a, b, paying) => order(a, b, paying) < 0,
  "<=": (a, b, paying) => order(a, b, paying) <= 0,
  ">": (a, b, paying) => order(a, b, paying) > 0,
  ">=": (a, b, paying) => order(a, b, paying) >= 0,
  "=~": (a, b, paying) => a !== null && b !== null && matches(paidText(b, paying.budget), paidText(a, paying.budget))
}

/** As in EMQX, no comparison with one missing value holds, not even `!=`. Two missing values are equal. */
const comparing = (sign: Comparison) => {
  const test = tests[sign]
  const holdsForEqual = sign === "=" || sign === "<=" || sign === ">="
  return (a: Value | undefined, b: Value | undefined, paying: Paying): boolean =>
    a === undefined || b === undefined ? a === b && holdsForEqual : test(a, b, paying)
}

const paidText = (value: Value, budget: Budget): string => {
  const text = textOf(value)
  budget.spend(text.length * (typeof value === "string" ? 1 : jsonSteps))
  return text
}

const ofDoubles: { readonly [Sign in Arithmetic]: (a: number, b: number) => number } = {
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
  div: (a, b) => Math.trunc(a / b),
  mod: (a, b) => a % b
}

const ofIntegers: { readonly [Sign in Arithmetic]: (a: bigint, b: bigint) => Numeric } = {
  "+": (a, b) => integerValue(a + b),
  "-": (a, b) => integerValue(a - b),
  "*": (a, b) => integerValue(a * b),
  "/": (a, b) => a % b === 0n ? integerValue(a / b) : doubleOf(a) / doubleOf(b),
  div: (a, b) => integerValue(a / b),
  mod: (a, b) => integerValue(a % b)
}

const isInteger = (value: Numeric): value is number | bigint => typeof value === "bigint" || Number.isSafeInteger(value)

const calculated = (sign: Arithmetic, a: Numeric, b: Numeric): Numeric | undefined => {
  if (b === 0 && (sign === "/" || sign === "div" || sign === "mod")) return undefined
  if (typeof a === "number" && typeof b === "number") {
    const result = ofDoubles[sign](a, b)
    if (Math.abs(result) <= Number.MAX_SAFE_INTEGER) return result
  }
  if (isInteger(a) && isInteger(b)) return ofIntegers[sign](BigInt(a), BigInt(b))
  const result = ofDoubles[sign](doubleOf(a), doubleOf(b))
  if (!Number.isFinite(result)) throw new RuleLimit("the result of a calculation is too large")
  return result
}

/** `+` joins texts and bytes. The result is missing if a value has the wrong type, and for a division by 0. */
const calculating =
  (sign: Arithmetic) => (a: Value | undefined, b: Value | undefined, paying: Paying): Value | undefined => {
    if (typeof a === "number" && typeof b === "number") return calculated(sign, a, b)
    if (a === undefined || b === undefined || a === null || b === null) return undefined
    const { budget } = paying
    if (sign === "+" && (isSequence(a) || isSequence(b))) return concatenated([a, b], budget)
    budget.spend(sizeOf(a) + sizeOf(b))
    const [left, right] = [numericOf(a), numericOf(b)]
    return left === undefined || right === undefined ? undefined : calculated(sign, left, right)
  }

/** `list[2..4]`. Both ends belong to the range, and negative ones count from the end of the list. */
const rangeOf = (list: Value | undefined, first: number, last: number, budget: Budget): Value | undefined => {
  if (!isList(list) || first === 0 || last === 0) return undefined
  const range = list.slice(first > 0 ? first - 1 : first, last > 0 ? last : Math.max(0, list.length + last + 1))
  budget.spend(range.length)
  return range
}
