// The SQL of a message rule as a function: it gets the fields of a message and returns the results. `emqttd rule test`
// and the rules of the broker use it.
import { atOnce, type Work } from "../../../base/otp/inSlices.ts"
import { catching } from "../../../base/std/errors.ts"
import { messageRuleDefaults } from "../settings/messageRules.ts"
import { RuleLimit } from "./Budget.ts"
import { Compiler, type Select } from "./compile.ts"
import { findWarnings, type Warning } from "./findWarnings.ts"
import { Parser } from "./Parser.ts"
import { type Columns, type JsonMemo, messageSize, Scope } from "./Scope.ts"
import { allWithin, type Each, expressionsOf, type Statement } from "./Syntax.ts"
import { errorAt, type RuleError, RuleSyntaxError } from "./tokens.ts"
import { decodedName, isList, isMap, lengthOf, newMap, partOf, type Step, type ValueMap } from "./Value.ts"

export type { RuleError } from "./tokens.ts"

export type RuleWarning = RuleError & Omit<Warning, "at">

export interface ParsedRule {
  readonly statement: Statement
  /** Topic filters and `$events/…`. */
  readonly sources: ReadonlyArray<string>
  readonly calledFunctions: ReadonlyArray<string>
  /** The parts that cannot do what their writer meant. The rule runs all the same. */
  readonly warnings: ReadonlyArray<RuleWarning>
  /** `json` may be shared by the rules of a message. */
  readonly scopeFor: (columns: Columns, json?: JsonMemo) => Scope
  /** SELECT gives one result or none, FOREACH one for each element. Throws RuleLimit. */
  readonly run: (message: Columns | Scope, maxElements?: number) => ReadonlyArray<ValueMap>
  /** Like `run`, but returns the loop of FOREACH as work that can be done in slices. */
  readonly begin: (scope: Scope, maxElements: number) => ReadonlyArray<ValueMap> | Work<ReadonlyArray<ValueMap>>
  /**
   * Returns the result as these templates need it. After FOREACH without DO they can also read the element by its name
   * and the fields of the message, as in EMQX. A text that they step into is read now, so `scope` notes if it is not JSON.
   */
  readonly forTemplates: (result: ValueMap, paths: ReadonlyArray<ReadonlyArray<Step>>, scope: Scope) => ValueMap
}

const longestRule = 64 * 1024

/** The budget of a rule for each byte of a message. A rule with more functions reads the message more often. */
const stepsPerByte = { base: 32, perCall: 4 }
/** FOREACH adds this to the budget for each element, and each expression after DO and INCASE. */
const stepsPerExpression = 64

export const parseRule = (sql: string): ParsedRule | RuleError => {
  if (sql.length > longestRule) {
    return { line: 1, column: 1, message: `the rule is longer than ${longestRule} characters` }
  }
  const rule = catching(RuleSyntaxError, () => ruleOf(new Parser(sql).statement(), sql))
  return rule instanceof RuleSyntaxError ? errorAt(sql, rule.at, rule.message) : rule
}

const withinLoop = (each: Each | undefined) =>
  [...expressionsOf(each?.selections ?? []), each?.condition].flatMap((one) => allWithin(one))

const ruleOf = (statement: Statement, sql: string): ParsedRule => {
  const { each, selections, sources, where } = statement
  const outside = [...expressionsOf(selections), where, each?.list].flatMap((one) => allWithin(one))
  const all = [...outside, ...withinLoop(each)]
  const calls = all.filter(({ kind }) => kind === "call" || kind === "arithmetic").length
  const scopeFor: ParsedRule["scopeFor"] = (columns, json) =>
    new Scope(columns, json, stepsPerByte.base + calls * stepsPerByte.perCall)
  const begin = compiled(statement)
  return {
    statement,
    sources: sources.map(({ text }) => text),
    calledFunctions: all.flatMap((one) => one.kind === "call" ? [one.name] : []),
    warnings: findWarnings(statement, sql).map(({ at, ...one }) => ({ ...one, ...errorAt(sql, at, one.message) })),
    scopeFor,
    forTemplates: (result, paths, scope) => {
      const complete = each?.selections.length === 0 ? withNames(result, paths, each.name, scope) : result
      let names: Array<string> | undefined
      for (const path of paths) {
        if (path.length <= 1) continue
        const value = partOf(complete, String(path[0]))
        if (scope.isEncoded(value)) (names ??= []).push(String(path[0]))
        else scope.opened(value)
      }
      return names === undefined ? complete : withDecoded(complete, names, scope)
    },
    begin,
    run: (message, maxElements = messageRuleDefaults.maxElements) => {
      const begun = begin(message instanceof Scope ? message : scopeFor(message), maxElements)
      return "next" in begun ? atOnce(begun) : begun
    }
  }
}

const withNames = (
  element: ValueMap,
  paths: ReadonlyArray<ReadonlyArray<Step>>,
  own: string,
  scope: Scope
): ValueMap => {
  let more: ReturnType<typeof newMap> | undefined
  for (const [name] of paths) {
    if (typeof name !== "string" || name === "id" || partOf(element, name) !== undefined) continue
    const value = name === own ? element : scope.columns.get(name)
    if (value !== undefined) (more ??= newMap(element))[name] = value
  }
  return more ?? element
}

/** A sink fills its template later, when the declaration may have changed. So the result keeps the decoded payload. */
export const withDecoded = (result: ValueMap, names: ReadonlyArray<string>, scope: Scope): ValueMap => {
  const more = newMap(result)
  for (const name of names) {
    if (scope.isEncoded(result[name])) more[decodedName(name)] = scope.operand(result[name]) ?? null
  }
  return more
}

const none: ReadonlyArray<ValueMap> = []

const selected = (selections: ReadonlyArray<Select>, scope: Scope, result = newMap()) => {
  for (const select of selections) select(scope, result)
  return result
}

/** WHERE runs as soon as it has its names. So a message that it leaves out costs little, and is not read as JSON. */
const compiled = ({ each, selections, where }: Statement): ParsedRule["begin"] => {
  const used = new Set(allWithin(where).flatMap((one) => one.kind === "name" ? [one.name] : []))
  // WHERE knows the list under the name of its elements, as in EMQX.
  const list = each === undefined || !used.has(each.name)
    ? []
    : [{ expression: each.list, path: [each.name], naming: "as" } as const]
  const all = [...selections, ...list]
  const needed = all.findLastIndex((one) => one !== "*" && one.naming !== "none" && used.has(one.path[0])) + 1
  const compiler = new Compiler()
  const before = all.slice(0, needed).map((one) => compiler.selection(one))
  const condition = where === undefined ? undefined : compiler.expression(where)
  const after = all.slice(needed).map((one) => compiler.selection(one))
  const loop = each === undefined
    ? undefined
    : looping(list.length === 0 ? each : { ...each, list: { kind: "name", at: 0, name: each.name } }, compiler)
  return (scope, maxElements) => {
    const begun = needed === 0 ? undefined : selected(before, scope)
    if (condition !== undefined && condition(scope) !== true) return none
    const result = selected(after, scope, begun)
    return loop === undefined ? [result] : loop(scope, maxElements)
  }
}

const looping = (each: Each, compiler: Compiler): ParsedRule["begin"] => {
  const list = compiler.expression(each.list)
  const slot = compiler.enterLoop(each.name)
  const condition = each.condition === undefined ? undefined : compiler.expression(each.condition)
  const selections = each.selections.map((one) => compiler.selection(one))
  const stepsPerElement = withinLoop(each).length * stepsPerExpression
  return function* (scope, maxElements): Work<ReadonlyArray<ValueMap>> {
    const elements = scope.opened(list(scope))
    if (!isList(elements)) return none
    yield messageSize(scope.columns) >> 6
    const length = lengthOf(elements)
    if (length > maxElements) {
      throw new RuleLimit(`the list of FOREACH has ${length} elements, and max_elements is ${maxElements}`)
    }
    scope.budget.allow(length * stepsPerElement)
    const results: Array<ValueMap> = []
    for (let number = 1; number <= length; number++) {
      yield 4
      const element = partOf(elements, number) ?? null
      scope.slots[slot] = element
      if (condition !== undefined && condition(scope) !== true) continue
      for (const varying of compiler.varyingSlots) scope.slots[varying] = undefined
      if (selections.length > 0) results.push(selected(selections, scope))
      else results.push(isMap(element) ? element : newMap({ [each.name]: element }))
    }
    return results
  }
}
