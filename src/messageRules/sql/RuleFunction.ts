// The interface between the SQL of message rules and its functions.
import type { Scope } from "./Scope.ts"
import type { Value } from "./Value.ts"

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
