// Makes plain functions of the expressions of a message rule, so that a rule is parsed once and runs fast. Undefined
// stands for a missing value. Pure. Invariant: work that depends on the size of a value is charged to the budget of the
// scope.
import { negated, numericOf } from "./numbers.ts"
import { calculating, comparing, isEqual, rangeOf } from "./operators.ts"
import type { Scope } from "./Scope.ts"
import { allWithin, constantOf, type Expression, type ExpressionOf, type Selection } from "./Syntax.ts"
import { isList, lengthOf, newMap, partOf, setPart, sizeOf, type Value, withPart } from "./Value.ts"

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
        const operand = this.expression(expression.operand)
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
        const [left, right] = [this.expression(expression.left), this.expression(expression.right)]
        return (scope) => calculate(left(scope), right(scope), scope)
      }
      case "in": {
        const { isNegated } = expression
        const operand = this.expression(expression.operand)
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
    const [first, second] = [this.expression(left), this.expression(right)]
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
      const result = "call" in called
        ? called.call(values.map((value) => value ?? null), scope) ?? undefined
        : called.callExactly(values, scope)
      if (isCharged) scope.budget.spend(isList(result) ? lengthOf(result) : sizeOf(result))
      return result
    }
  }

  private choice({ branches, otherwise, subject }: ExpressionOf<"case">): Evaluate {
    const tested = subject === undefined ? undefined : this.expression(subject)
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
