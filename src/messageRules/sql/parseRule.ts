// The SQL of a message rule as a function: it gets the fields of a message and returns the results. `emqttd rule test`
// and the rules of the broker use it.
import { messageRuleDefaults } from "../../config/sections/messageRules.ts"
import { type Columns, JsonMemo, Scope } from "./Scope.ts"
import { Parser, type Selection, type Statement } from "./Parser.ts"
import { faultAt, type RuleFault, RuleSyntaxError } from "./tokens.ts"
import { isList, isMap, newMap, partOf, setPart, type Value, type ValueMap } from "./Value.ts"

export type { RuleFault } from "./tokens.ts"

export interface ParsedRule {
  /** Topic filters and `$events/…`. */
  readonly sources: ReadonlyArray<string>
  /**
   * SELECT gives one result or none, FOREACH one for each element. `json` may be shared by the rules of a message. Throws
   * RangeError if the message makes a list or a text too long.
   */
  readonly run: (columns: Columns, json?: JsonMemo, maxElements?: number) => ReadonlyArray<ValueMap>
}

const longestRule = 64 * 1024

export const parseRule = (sql: string): ParsedRule | RuleFault => {
  if (sql.length > longestRule) {
    return { line: 1, column: 1, message: `the rule is longer than ${longestRule} characters` }
  }
  try {
    const statement = new Parser(sql).statement()
    return {
      sources: statement.sources,
      run: (columns, json = new JsonMemo(), maxElements = messageRuleDefaults.maxElements) =>
        run(statement, columns, json, maxElements)
    }
  } catch (error) {
    if (error instanceof RuleSyntaxError) return faultAt(sql, error.at, error.message)
    throw error
  }
}

/**
 * A later selection can use the names of the earlier ones. Selecting one part, such as `payload.a`, does not hide the
 * rest of that field from later selections.
 */
const select = (selections: ReadonlyArray<Selection>, scope: Scope): ValueMap => {
  const result = newMap()
  for (const { evaluate, isNamed, path } of selections) {
    if (evaluate === undefined) {
      for (const name of scope.columns.names) result[name] = scope.get(name)
      continue
    }
    const value = evaluate(scope)
    setPart(result, path, value)
    if (isNamed) scope.name(path, value)
  }
  return result
}

const run = (
  { each, selections, where }: Statement,
  columns: Columns,
  json: JsonMemo,
  maxElements: number
): ReadonlyArray<ValueMap> => {
  const scope = new Scope(columns, json)
  const selected = select(selections, scope)
  if (where !== undefined && where(scope) !== true) return []
  if (each === undefined) return [selected]
  // The last selection is the list.
  const list = selections.at(-1)?.path.reduce<Value>(partOf, selected) ?? null
  const elements: ReadonlyArray<Value> = isList(list) ? list : []
  if (elements.length > maxElements) throw new RangeError(`FOREACH takes at most ${maxElements} elements`)
  // DO and INCASE can use the names that FOREACH has given.
  const within: Columns = { names: columns.names, get: (name) => scope.get(name) }
  return elements.flatMap((value) => {
    const element = { name: each.name, value }
    const inner = new Scope(within, json, element)
    if (each.condition !== undefined && each.condition(inner) !== true) return []
    if (each.selections.length > 0) return [select(each.selections, inner)]
    return [isMap(value) ? value : newMap({ [each.name]: value })]
  })
}
