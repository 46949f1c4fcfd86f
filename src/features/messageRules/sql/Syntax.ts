// A message rule as the parser has read it. `compile.ts` makes functions of it, and `findWarnings.ts` checks it.
import type { RuleFunction } from "./functions/define.ts"
import type { Step, Value } from "./Value.ts"

export type Comparison = "=" | "!=" | "<" | "<=" | ">" | ">=" | "=~"
export type Arithmetic = "+" | "-" | "*" | "/" | "div" | "mod"

/** `at` is the position in the rule, counted in characters from 0. */
export type Expression =
  & { readonly at: number }
  & (
    | { readonly kind: "constant"; readonly value: Value; readonly hasDoubleQuotes?: boolean }
    /** A field, a name that AS has given, or the element of FOREACH. */
    | { readonly kind: "name"; readonly name: string }
    /** `from.key` and `from[index]`. */
    | { readonly kind: "part"; readonly from: Expression; readonly step: Expression }
    | { readonly kind: "range"; readonly from: Expression; readonly first: number; readonly last: number }
    | { readonly kind: "list" | "and" | "or"; readonly operands: ReadonlyArray<Expression> }
    | { readonly kind: "not" | "negative" | "is null"; readonly operand: Expression }
    | { readonly kind: "comparison"; readonly sign: Comparison; readonly left: Expression; readonly right: Expression }
    | { readonly kind: "arithmetic"; readonly sign: Arithmetic; readonly left: Expression; readonly right: Expression }
    | {
      readonly kind: "in"
      readonly operand: Expression
      readonly list: ReadonlyArray<Expression>
      readonly isNegated: boolean
    }
    | {
      readonly kind: "call"
      readonly name: string
      readonly called: RuleFunction
      readonly operands: ReadonlyArray<Expression>
    }
    | {
      readonly kind: "case"
      readonly subject: Expression | undefined
      readonly branches: ReadonlyArray<readonly [when: Expression, then: Expression]>
      readonly otherwise: Expression | undefined
    }
  )

export type ExpressionOf<Kind extends Expression["kind"]> = Expression & { readonly kind: Kind }

/** The path of a value in the result. */
export type Path = readonly [string, ...ReadonlyArray<Step>]

export interface Selected {
  readonly expression: Expression
  readonly path: Path
  /** "as" and "bare" mean that the rule gives the path, with or without the word AS. Later parts can use it. */
  readonly naming: "as" | "bare" | "none"
}

export type Selection = Selected | "*"

export interface Each {
  readonly list: Expression
  readonly name: string
  readonly selections: ReadonlyArray<Selection>
  readonly condition: Expression | undefined
}

export interface Statement {
  /** For FOREACH, these are the selections before its list. */
  readonly selections: ReadonlyArray<Selection>
  readonly each: Each | undefined
  readonly sources: ReadonlyArray<{ readonly at: number; readonly text: string }>
  readonly where: Expression | undefined
}

export const operandsOf = (expression: Expression): ReadonlyArray<Expression> => {
  switch (expression.kind) {
    case "constant":
    case "name":
      return []
    case "part":
      return [expression.from, expression.step]
    case "range":
      return [expression.from]
    case "list":
    case "and":
    case "or":
    case "call":
      return expression.operands
    case "not":
    case "negative":
    case "is null":
      return [expression.operand]
    case "comparison":
    case "arithmetic":
      return [expression.left, expression.right]
    case "in":
      return [expression.operand, ...expression.list]
    case "case":
      return [expression.subject ?? [], ...expression.branches, expression.otherwise ?? []].flat()
    default:
      return expression satisfies never
  }
}

export const allWithin = (expression: Expression | undefined, found: Array<Expression> = []): Array<Expression> => {
  if (expression === undefined) return found
  found.push(expression)
  for (const operand of operandsOf(expression)) allWithin(operand, found)
  return found
}

export const expressionsOf = (selections: ReadonlyArray<Selection>): ReadonlyArray<Expression> =>
  selections.flatMap((one) => one === "*" ? [] : [one.expression])

/** Undefined: the expression is not a constant. */
export const constantOf = (expression: Expression): Value | undefined =>
  expression.kind === "constant" ? expression.value : undefined

/** Returns the path of a name or of a part of it, such as `payload.list[1]`. Undefined: something is calculated. */
export const pathOf = (expression: Expression): Path | undefined => {
  if (expression.kind === "name") return [expression.name]
  if (expression.kind !== "part") return undefined
  const from = pathOf(expression.from)
  const step = constantOf(expression.step)
  return from !== undefined && (typeof step === "string" || typeof step === "number") ? [...from, step] : undefined
}

/** As in `payload.list[1]`. */
export const shownPath = (path: ReadonlyArray<Step>): string =>
  path.map((step, index) => typeof step === "number" ? `[${step}]` : index === 0 ? step : `.${step}`).join("")
