// The WHERE of a message rule by itself, with three-valued logic. A rule needs to know only whether its condition holds.
// A watch must also tell a value that is fine from one that it cannot read. Pure.
import { catching } from "../../../base/std/errors.ts"
import { truncated } from "../../../base/std/text.ts"
import { RuleLimit } from "./Budget.ts"
import { Compiler } from "./compile.ts"
import { findWarnings } from "./findWarnings.ts"
import { isNumeric, numericOf } from "./numbers.ts"
import { Parser } from "./Parser.ts"
import type { Scope, Unreadable } from "./Scope.ts"
import { constantOf, type Expression, operandsOf, pathOf, shownPath } from "./Syntax.ts"
import { errorAt, type RuleError, RuleSyntaxError } from "./tokens.ts"
import { compare, isList, isMap, jsonOf, type Value } from "./Value.ts"

export interface Condition {
  /** A text says why the message does not decide the condition. */
  readonly test: (scope: Scope) => boolean | string
  /** False for a report by exception that has none of the parts that the condition reads. */
  readonly isAbout: (scope: Scope) => boolean
  /** Names the parts of the payload that the condition reads, as in "payload.temp is 9.5". */
  readonly valuesIn: (scope: Scope) => string
}

/** Undefined: unknown. */
type Test = (scope: Scope) => boolean | undefined

const longestValue = 80
const maxValues = 5

/** A condition that cannot do what its writer meant is an error too. */
export const parseCondition = (sql: string): Condition | RuleError => {
  const where = catching(RuleSyntaxError, () => new Parser(sql).condition())
  if (where instanceof RuleSyntaxError) return errorAt(sql, where.at, where.message)
  const mistake = findWarnings({ selections: [], each: undefined, sources: [{ at: 0, text: "#" }], where }, sql)
    .find(({ isCertain }) => isCertain)
  if (mistake !== undefined) return errorAt(sql, mistake.at, mistake.message)
  const compiler = new Compiler()
  const test = testOf(where, compiler)
  const inputs = [...new Map(inputsOf(where))].map(([name, one]) =>
    [name, compiler.operand(one), pathOf(one)?.slice(1) ?? []] as const
  )
  const valuesIn: Condition["valuesIn"] = (scope) =>
    orLimit(() =>
      inputs.slice(0, maxValues).map(([name, evaluate]) => `${name} is ${shown(evaluate(scope))}`).join(", ")
    )
  return {
    valuesIn,
    isAbout: (scope) => {
      const mayOmit = scope.decoded !== undefined && "value" in scope.decoded ? scope.decoded.mayOmit : undefined
      if (mayOmit === undefined || inputs.length === 0) return true
      return orLimit(() => inputs.every(([, evaluate, path]) => evaluate(scope) === undefined && mayOmit(path))) !==
        true
    },
    test: (scope) =>
      orLimit(() => {
        const result = test(scope)
        if (result !== true && scope.unreadable !== undefined) return unreadableText(scope.unreadable)
        return result ?? (valuesIn(scope) || "the condition is neither true nor false")
      })
  }
}

const unreadableText = ({ error, format }: Unreadable): string =>
  `the payload is not ${format}${error.at < 0 ? `: ${error.reason}` : ""}`

const orLimit = <A>(run: () => A): A | string => {
  const result = catching(RuleLimit, run)
  return result instanceof RuleLimit ? result.message : result
}

const inputsOf = (expression: Expression): ReadonlyArray<readonly [name: string, Expression]> => {
  const path = pathOf(expression)
  if (path === undefined) return operandsOf(expression).flatMap(inputsOf)
  return path[0] === "payload" ? [[shownPath(path), expression]] : []
}

const shown = (value: Value | undefined): string => {
  if (value === undefined) return "missing"
  if (isList(value) || isMap(value) || value instanceof Uint8Array) {
    return isList(value) ? "a list" : isMap(value) ? "an object" : "binary"
  }
  if (typeof value !== "string") return truncated(jsonOf(value), longestValue)
  const text = truncated(value, longestValue)
  return numericOf(text) === undefined ? jsonOf(text) : text
}

const testOf = (expression: Expression, compiler: Compiler): Test => {
  if (expression.kind === "and" || expression.kind === "or") {
    const [tests, decisive] = [expression.operands.map((one) => testOf(one, compiler)), expression.kind === "or"]
    return (scope) => {
      let result: boolean | undefined = !decisive
      for (const test of tests) {
        const one = test(scope)
        if (one === decisive) return decisive
        if (one === undefined) result = undefined
      }
      return result
    }
  }
  if (expression.kind === "not") {
    const test = testOf(expression.operand, compiler)
    return (scope) => {
      const one = test(scope)
      return one === undefined ? undefined : !one
    }
  }
  const [evaluate, isReadable] = [compiler.operand(expression), readabilityOf(expression, compiler)]
  return (scope) => {
    const value = isReadable(scope) ? evaluate(scope) : undefined
    return typeof value === "boolean" ? value : undefined
  }
}

/** A comparison with the word NULL asks for a missing value, and so can always be answered. */
const readabilityOf = (expression: Expression, compiler: Compiler): (scope: Scope) => boolean => {
  const operands = operandsOf(expression)
  const isComparison = expression.kind === "comparison" || expression.kind === "in"
  if (!isComparison || operands.some((one) => constantOf(one) === null)) return () => true
  const [left, ...others] = operands.map((one) => compiler.operand(one))
  const needsOrder = expression.kind === "comparison" && /[<>]/.test(expression.sign)
  return (scope) => {
    const value = left?.(scope) ?? null
    return others.some((evaluate) => areComparable(value, evaluate(scope) ?? null, needsOrder, scope))
  }
}

/** Two texts have an order too, but "n/a" is no answer to `payload.temp > '8'`. */
const areComparable = (a: Value, b: Value, needsOrder: boolean, { budget }: Scope): boolean => {
  if (a === null || b === null) return false
  if (isNumeric(a) && isNumeric(b)) return true
  if (needsOrder && (numericOf(a) === undefined) !== (numericOf(b) === undefined)) return false
  return compare(a, b, budget) !== undefined || (!needsOrder && ((isList(a) && isList(b)) || (isMap(a) && isMap(b))))
}
