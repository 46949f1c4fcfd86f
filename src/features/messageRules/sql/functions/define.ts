// Makes a function of message rules from its parameters and its body. A parameter converts its argument when the rule
// runs, and names a constant that can never work when the rule is read. Pure.
import type { Scope } from "../Scope.ts"
import { textOf, type Value } from "../Value.ts"

/** Undefined: the value is missing, or a function has no result. */
export type MaybeValue = Value | undefined

/** The arguments of a call as the rule writes them. Undefined: this argument is not a constant. */
export type Literals = ReadonlyArray<Value | undefined>

/** A function throws nothing but RuleLimit. It charges `scope.budget` for lists and maps that it walks or copies. */
export interface RuleFunction {
  readonly fewest: number
  readonly most: number
  /** Returns a text if the call can never do what its writer meant. The rule starts with a warning. */
  readonly warning?: (literals: Literals) => string | undefined
  /** Returns a text if the rule must be refused. */
  readonly error?: (literals: Literals) => string | undefined
  /** True if equal arguments can give another result. FOREACH calls other functions once if they ignore its element. */
  readonly isVolatile?: boolean
  /**
   * True if the function only picks or tests a value, whatever its size. For other functions, the caller charges the
   * length of each text and of bytes among the arguments, and the length of the result.
   */
  readonly isLookup?: boolean
  /** A missing value is undefined, in contrast to the null of JSON. */
  readonly call: (values: ReadonlyArray<Value | undefined>, scope: Scope) => Value | undefined
}

export interface Parameter<T> {
  /** Completes "… must be", as in "a number". */
  readonly wanted: string
  /** Undefined: the value does not fit. There is no scope while the rule is read. */
  readonly read: (value: MaybeValue, scope?: Scope) => T | undefined
  /** True for a unit, a position and the like, in contrast to the data that the function works on. */
  readonly isOption?: boolean
  /** Stands in for an argument that the call leaves out. */
  readonly otherwise?: { readonly value: T }
}

export const optional = <T, const D>(parameter: Parameter<T>, value: D): Parameter<T | D> => ({
  ...parameter,
  otherwise: { value }
})

type Arguments<P> = { readonly [K in keyof P]: P[K] extends Parameter<infer T> ? T : never }

type Traits = Pick<RuleFunction, "error" | "isLookup" | "isVolatile" | "warning">

export type Functions = Readonly<Record<string, RuleFunction>>

/** A call with nothing but constants only tries a function, for example to see that a wrong type gives null. */
export const isConstantCall = (literals: Literals): boolean => !literals.includes(undefined)

const wrongConstant = (parameters: ReadonlyArray<Parameter<unknown>>, literals: Literals): string | undefined => {
  for (const [index, { isOption = false, read, wanted }] of parameters.entries()) {
    const literal = literals[index]
    if (literal === undefined || (isConstantCall(literals) && !isOption) || read(literal) !== undefined) continue
    const shown = typeof literal === "string" ? `'${literal}'` : textOf(literal) || "null"
    return `value ${index + 1} must be ${wanted}, not ${shown}`
  }
  return undefined
}

/** The function has no result if an argument does not fit its parameter. */
export const define = <const P extends ReadonlyArray<Parameter<unknown>>>(
  parameters: P,
  body: (values: Arguments<P>, scope: Scope) => MaybeValue,
  traits: Traits = {}
): RuleFunction => ({
  ...traits,
  fewest: parameters.filter(({ otherwise }) => otherwise === undefined).length,
  most: parameters.length,
  warning: (literals) => wrongConstant(parameters, literals) ?? traits.warning?.(literals),
  call: (values, scope) => {
    const converted: Array<unknown> = []
    for (let index = 0; index < parameters.length; index++) {
      const { otherwise, read } = parameters[index] as Parameter<unknown>
      const value = index < values.length ? read(values[index], scope) : otherwise?.value
      if (value === undefined) return undefined
      converted.push(value)
    }
    return body(converted as Arguments<P>, scope)
  }
})

/** For a function whose longer form does not only add arguments at the end. */
export const overloaded = (short: RuleFunction, long: RuleFunction): RuleFunction => ({
  ...long,
  fewest: short.fewest,
  warning: (literals) => (literals.length > short.most ? long : short).warning?.(literals),
  call: (values, scope) => (values.length > short.most ? long : short).call(values, scope)
})

/** For a function that takes its arguments as they are, also missing ones. */
export const ofAny = (fewest: number, most: number, call: RuleFunction["call"]): RuleFunction => ({
  fewest,
  most,
  call
})

export const lookup = { isLookup: true } as const
export const volatile = { isVolatile: true } as const
