// The values that the expressions of a rule can read. These are the fields of the message or event, the names that
// SELECT has defined so far, and the current element of FOREACH.
import { Budget } from "./Budget.ts"
import { newMap, parseJson, setPart, type Value, type ValueMap } from "./Value.ts"

/** The fields of a message or an event. All rules share one object for a message, so its payload is decoded once. */
export interface Columns {
  /** Undefined: there is no such field. */
  readonly get: (name: string) => Value | undefined
  readonly names: ReadonlyArray<string>
}

/** Remembers the last text that was read as JSON, because rules read several parts of one payload. */
export class JsonMemo {
  private text = ""
  private value: Value = null

  read(text: string): Value {
    if (text !== this.text) {
      this.value = parseJson(text) ?? null
      this.text = text
    }
    return this.value
  }
}

/** An element of a list, under the name that FOREACH gives it. */
export interface Element {
  readonly name: string
  readonly value: Value
}

export class Scope {
  readonly columns: Columns
  readonly json: JsonMemo
  readonly budget = new Budget(64 * 1024 * 1024)
  private readonly selected = newMap()
  private readonly element: Element | undefined

  constructor(columns: Columns, json: JsonMemo, element?: Element) {
    this.columns = columns
    this.json = json
    this.element = element
  }

  /** For a place that needs a list or a map: reads a text as JSON. Null if it is not JSON. Other values stay. */
  structured(value: Value): Value {
    return typeof value === "string" ? this.json.read(value) : value
  }

  /** For AS. A name such as `payload.a` changes one part of a field, and the others stay. */
  name(path: ReadonlyArray<string>, value: Value): void {
    const [field] = path
    if (field !== undefined && path.length > 1) this.selected[field] = this.get(field)
    setPart(this.selected, path, value)
  }

  /** A name that SELECT has defined hides a field of the same name. Null if there is none. */
  get(name: string): Value {
    if (this.element?.name === name) return this.element.value
    return (Object.hasOwn(this.selected, name) ? this.selected[name] : this.columns.get(name)) ?? null
  }
}

export const columnsOf = (fields: ValueMap): Columns => ({
  get: (name) => Object.hasOwn(fields, name) ? fields[name] : undefined,
  names: Object.keys(fields)
})
