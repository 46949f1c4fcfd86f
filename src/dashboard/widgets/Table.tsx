// A table whose rows change in place, and the buttons for its pages. Rows do not move under the pointer or the focus.
// They get their new order when pointer and focus have left the table, or with the next action of the user.
import type { ComponentChildren } from "preact"
import { useRef, useState } from "preact/hooks"
import type { Missing } from "../../manage/combining.ts"
import { numberText } from "../format/numbers.ts"
import type { Fetched } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Alert } from "./notices.tsx"
import { Paragraph, Text } from "./Text.tsx"

export interface Column<Row> {
  readonly title: string
  /** Stands in the head in place of the title. */
  readonly head?: ComponentChildren
  /** Texts and numbers get their usual format. */
  readonly cell: (row: Row) => ComponentChildren
  /** Narrow tables leave out "minor" columns, and only wide ones have "extra" columns. */
  readonly kind?: "number" | "minor" | "number minor" | "extra" | "actions" | "selector"
  readonly sort?: string
}

export interface Sorting {
  readonly sort: string
  readonly order: "asc" | "desc"
}

interface Props<Row> {
  readonly response?: Fetched<object & { readonly missing?: ReadonlyArray<Missing> | undefined }>
  /** Undefined until the response is there. */
  readonly rows: ReadonlyArray<Row> | undefined
  readonly columns: ReadonlyArray<Column<Row> | false>
  /** The buttons of a row. They stand in the last column. */
  readonly actions?: Column<Row>["cell"] | false
  readonly keyOf: (row: Row, index: number) => string
  readonly empty?: ComponentChildren
  /** The key of the row that is open. */
  readonly current?: string | undefined
  /** On a narrow screen each row becomes a block with all its columns. */
  readonly stacks?: boolean
  readonly sorting?: Sorting
  readonly onSort?: (sorting: Sorting) => void
}

/** While its order is frozen, a table takes new rows up to this length. */
const maxHeld = 200

const shown = (value: ComponentChildren) =>
  typeof value === "number"
    ? numberText(value)
    : typeof value === "string"
    ? <Text of={value} most={240} isName />
    : value

export const Table = <Row extends object | number>(
  { response, current, empty, keyOf, onSort, rows, sorting, ...props }: Props<Row>
) => {
  const body = useRef<HTMLTableSectionElement>(null)
  const [, render] = useState({})
  const last = useRef({ rows: new Map<string, Row>(), edition: response?.edition })
  const present = new Map(rows?.map((row, index) => [keyOf(row, index), row]))
  const isHeld = response?.edition !== undefined && response.edition === last.current.edition &&
    Boolean(body.current?.querySelector(":hover, :focus-visible"))
  const listed = isHeld ? [...new Map([...last.current.rows, ...present])].slice(0, maxHeld) : [...present]
  last.current = { rows: new Map(listed), edition: response?.edition }

  if (response?.error !== undefined) return <Alert of={response.error} />
  if (rows === undefined) return <p class="empty" aria-busy>{texts.page.loading}</p>
  const columns = props.columns.filter((column) => column !== false)
  if (props.actions) columns.push({ title: texts.columns.actions, kind: "actions", cell: props.actions })
  const heading = ({ head, kind, sort, title }: Column<Row>) => {
    const order = sort !== undefined && sorting?.sort === sort ? sorting.order : undefined
    const next = order === "desc" || (order === undefined && kind === undefined) ? "asc" : "desc"
    return (
      <th key={title} class={kind} aria-sort={order && `${order}ending`}>
        {sort === undefined
          ? <span>{head ?? title}</span>
          : <button onClick={() => onSort?.({ sort, order: next })}>{title}</button>}
      </th>
    )
  }
  return (
    <>
      <MissingNodes of={response?.value?.missing} />
      {listed.length === 0 ? <p class="empty">{empty}</p> : (
        <table class={props.stacks ? "stacks" : undefined}>
          <thead>
            <tr>{columns.map(heading)}</tr>
          </thead>
          <tbody ref={body} onPointerLeave={() => render({})}>
            {listed.map(([key, row]) => (
              <tr key={key} class={present.has(key) ? undefined : "gone"} aria-current={key === current}>
                {columns.map(({ cell, kind, title }) => (
                  <td key={title} data-title={title} class={kind}>{shown(cell(row))}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </>
  )
}

export const MissingNodes = ({ of = [] }: { readonly of: ReadonlyArray<Missing> | undefined }) =>
  of.length === 0 ? null : <Paragraph class="note warn" of={texts.page.missing(of.map(({ node }) => node))} />

export interface Pages {
  /** The cursor of the page that is shown. */
  readonly after: string | undefined
  readonly cursors: ReadonlyArray<string>
  readonly turn: (cursors: ReadonlyArray<string>) => void
}

/** A list begins with its first page whenever `list` changes. */
export const usePages = (list = ""): Pages => {
  const [state, setState] = useState({ list, cursors: [] as ReadonlyArray<string> })
  const cursors = state.list === list ? state.cursors : []
  return { after: cursors.at(-1), cursors, turn: (cursors) => setState({ list, cursors }) }
}

export const Pager = (
  { next, pages: { cursors, turn } }: { readonly pages: Pages; readonly next: string | null | undefined }
) =>
  cursors.length === 0 && !next ? null : (
    <footer data-repeats>
      <span>{texts.page.number(cursors.length + 1)}</span>
      <button type="button" disabled={cursors.length === 0} onClick={() => turn(cursors.slice(0, -1))}>
        {texts.page.previous}
      </button>
      <button
        type="button"
        disabled={!next}
        onClick={() => next && next !== cursors.at(-1) && turn([...cursors, next])}
      >
        {texts.page.next}
      </button>
    </footer>
  )
