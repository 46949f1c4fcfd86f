// The names and types that a birth of Sparkplug B gives its metrics. Later messages may have only an alias, and no
// type.
// The memory is near the size of the birth. So there is one text and one table, and no object for a metric.
import { ascending } from "../../base/std/collections.ts"
import { orError, ProtobufError, ValueCount } from "./readProtobuf.ts"
import { readWireNames, type WireMetric } from "./wirePayload.ts"

/** A metric as the API lists it. */
export interface NamedMetric {
  /** A member of a template has the name of its metric, a slash, and its own name. */
  readonly name: string
  /** In decimal digits, because JSON would round it. */
  readonly alias?: string | undefined
  readonly datatype?: number | undefined
  /** For a member: the position of its template in the list, and its alias in this template. */
  readonly parent?: number | undefined
  readonly member_alias?: string | undefined
}

/** The members of a template follow it directly. "" and 0 stand for a missing alias and type. */
interface Row {
  readonly name: string
  readonly alias: string
  readonly datatype: number
  readonly parent: number
}

/** A metric of a message, with what the birth adds. */
export interface ResolvedMetric {
  readonly name: string | undefined
  /** The name, after those of the templates around it. */
  readonly path: string
  readonly datatype: number | undefined
  /** Undefined if the birth lacks the metric. */
  readonly row: number | undefined
}

/** A birth of about 60,000 metrics has this many values. */
const maxValues = 500_000
/** In the list for the API, members repeat the name of their metric. So it can be much longer than its birth. */
const maxCharacters = 8 * 1024 * 1024
const maxLevelsOfPath = 16
/** The parent of a metric that is no member. */
const top = -1

/** `name` and `alias` are positions in the text. The last two columns list the rows, sorted by that key and the parent. */
const Column = { name: 0, alias: 1, end: 2, datatype: 3, parent: 4, byName: 5, byAlias: 6 } as const
const columns = 7
const sortedColumn = { name: Column.byName, alias: Column.byAlias }
type Key = keyof typeof sortedColumn

const rowsOf = (metrics: ReadonlyArray<WireMetric>): ReadonlyArray<Row> => {
  const rows: Array<Row> = []
  let characters = 0
  const add = ({ alias, datatype = 0, name, template_value }: WireMetric, parent: number, prefix: number): void => {
    if (name === undefined) return
    characters += prefix + name.length
    if (characters > maxCharacters) throw new ProtobufError("its names are too long", true)
    const row = rows.push({ name, alias: alias?.toString() ?? "", datatype, parent }) - 1
    for (const member of template_value?.metrics ?? []) add(member, row, prefix + name.length + 1)
  }
  for (const metric of metrics) add(metric, top, 0)
  return rows
}

export class MetricNames {
  private readonly count: number
  private readonly text: string
  private readonly table: Int32Array

  private constructor(rows: ReadonlyArray<Row>) {
    this.count = rows.length
    this.text = rows.map(({ alias, name }) => name + alias).join("")
    this.table = new Int32Array(rows.length * columns)
    let at = 0
    for (const [row, { alias, datatype, name, parent }] of rows.entries()) {
      this.table.set([at, at += name.length, at += alias.length, datatype, parent], row * columns)
    }
    for (const key of ["name", "alias"] as const) {
      const sorted = rows.map((one, row) => ({ text: one[key], parent: one.parent, row }))
        .sort((one, other) => ascending(one.text, other.text) || one.parent - other.parent)
      for (const [rank, { row }] of sorted.entries()) this.table[rank * columns + sortedColumn[key]] = row
    }
  }

  /** Takes the result of `unpackSparkplug`. */
  static ofBirth(payload: Uint8Array | ProtobufError): MetricNames | ProtobufError {
    if (payload instanceof ProtobufError) return payload
    return orError(() => new MetricNames(rowsOf(readWireNames(payload, new ValueCount(maxValues)))))
  }

  static ofList(all: ReadonlyArray<NamedMetric>): MetricNames {
    return new MetricNames(all.map(({ alias, datatype = 0, member_alias, name, parent = top }) => ({
      name: name.slice((all[parent]?.name.length ?? -1) + 1),
      alias: alias ?? member_alias ?? "",
      datatype,
      parent
    })))
  }

  get all(): ReadonlyArray<NamedMetric> {
    return Array.from({ length: this.count }, (_, row) => this.listed(row))
  }

  get bytes(): number {
    return 2 * this.text.length + this.table.byteLength
  }

  withName(path: string): NamedMetric | undefined {
    const row = this.rowOfPath(path)
    return row === undefined ? undefined : this.listed(row)
  }

  /** The instances of a template may give their members the same aliases, so a member is searched in its `template`. */
  resolve({ alias, datatype, name: given }: WireMetric, template?: ResolvedMetric): ResolvedMetric {
    const prefix = template === undefined ? "" : `${template.path}/`
    const parent = template === undefined ? top : template.row
    // Some encoders write an empty name beside an alias.
    let name = given || undefined
    let row: number | undefined
    if (name !== undefined) row = this.find("name", name, parent) ?? this.rowOfPath(prefix + name)
    else if (alias !== undefined) {
      row = this.find("alias", `${alias}`, parent) ?? (parent === top ? this.onlyRowOf(`${alias}`) : undefined)
      if (row !== undefined) name = parent === top ? this.pathOf(row) : this.keyOf("name", row)
    }
    const path = prefix + (name ?? "")
    return { name, path, datatype: datatype || (row === undefined ? undefined : this.datatypeOf(row)), row }
  }

  private listed(row: number): NamedMetric {
    const [name, alias, datatype] = [this.pathOf(row), this.keyOf("alias", row) || undefined, this.datatypeOf(row)]
    const parent = this.cell(row, Column.parent)
    return parent === top ? { name, alias, datatype } : { name, datatype, parent, member_alias: alias }
  }

  /** Names may contain slashes themselves. */
  private rowOfPath(path: string): number | undefined {
    let parent = top
    let start = 0
    let row = this.find("name", path, top)
    for (
      let level = 0, slash = path.indexOf("/");
      row === undefined && slash >= 0 && level < maxLevelsOfPath;
      level++
    ) {
      const template = this.find("name", path.slice(start, slash), parent)
      if (template !== undefined && this.cell(template + 1, Column.parent) === template) {
        parent = template
        start = slash + 1
        row = this.find("name", path.slice(start), parent)
      }
      slash = path.indexOf("/", slash + 1)
    }
    return row
  }

  /** If a key occurs twice, the last one counts. */
  private find(key: Key, text: string, parent: number | undefined): number | undefined {
    if (parent === undefined) return undefined
    const row = this.cell(this.rowsUpTo(key, text, parent) - 1, sortedColumn[key])
    return row >= 0 && this.keyOf(key, row) === text && this.cell(row, Column.parent) === parent ? row : undefined
  }

  /** A member may come without its template, if no other metric has its alias. */
  private onlyRowOf(alias: string): number | undefined {
    const first = this.rowsUpTo("alias", alias, -Infinity)
    return this.rowsUpTo("alias", alias, Infinity) === first + 1 ? this.cell(first, Column.byAlias) : undefined
  }

  /** A binary search. Returns the number of rows that are not sorted after this key and parent. */
  private rowsUpTo(key: Key, text: string, parent: number): number {
    let low = 0
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1
      const row = this.cell(middle, sortedColumn[key])
      if ((ascending(this.keyOf(key, row), text) || this.cell(row, Column.parent) - parent) > 0) high = middle
      else low = middle + 1
    }
    return low
  }

  private pathOf(row: number): string {
    const parent = this.cell(row, Column.parent)
    return (parent === top ? "" : `${this.pathOf(parent)}/`) + this.keyOf("name", row)
  }

  private keyOf(key: Key, row: number): string {
    return this.text.slice(this.cell(row, Column[key]), this.cell(row, Column[key] + 1))
  }

  private datatypeOf(row: number): number | undefined {
    return this.cell(row, Column.datatype) >>> 0 || undefined
  }

  /** Returns -1 outside of the table. */
  private cell(row: number, column: number): number {
    return this.table[row * columns + column] ?? -1
  }
}

export const noNames = MetricNames.ofList([])
