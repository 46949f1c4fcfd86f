// Selects several rows of a table by check boxes, also across its pages.
// Invariant: a change of the filters ends the selection, so no action reaches a row that the user has filtered out.
import type { ComponentChildren } from "preact"
import { useLayoutEffect, useState } from "preact/hooks"
import { numberText } from "../format/numbers.ts"
import { mayChange } from "../state/api.ts"
import type { Column } from "./Table.tsx"

const t = {
  column: "Selection",
  page: "Select all on this page",
  one: (name: string) => `Select ${name}`,
  count: (rows: number) => `${numberText(rows)} selected`,
  clear: "Clear"
} as const

interface Options<Row> {
  readonly filters: string
  readonly page: ReadonlyArray<Row>
  readonly keyOf: (row: Row) => string
  readonly titleOf: (row: Row) => string
  /** The buttons for the selected rows. */
  readonly actions: (rows: ReadonlyArray<Row>, deselect: (rows: ReadonlyArray<Row>) => void) => ComponentChildren
}

/** Returns the column of check boxes and the bar of actions. A viewer gets neither. */
export const useCheckedRows = <Row extends object>(
  { actions, filters, keyOf, page, titleOf }: Options<Row>
): { readonly column: Column<Row> | false; readonly bar: ComponentChildren } => {
  const [selected, setSelected] = useState<ReadonlyMap<string, Row>>(new Map())
  useLayoutEffect(() => setSelected(new Map()), [filters])
  const mark = (rows: ReadonlyArray<Row>, isSelected: boolean) =>
    setSelected((before) => {
      const next = new Map(before)
      for (const row of rows) {
        if (isSelected) next.set(keyOf(row), row)
        else next.delete(keyOf(row))
      }
      return next
    })
  const box = (label: string, rows: ReadonlyArray<Row>) => {
    const count = rows.filter((row) => selected.has(keyOf(row))).length
    return (
      <input
        type="checkbox"
        aria-label={label}
        checked={count === rows.length}
        indeterminate={count > 0 && count < rows.length}
        onChange={() => mark(rows, count < rows.length)}
      />
    )
  }
  return {
    column: mayChange() && {
      title: t.column,
      kind: "selector",
      head: (
        <label>
          {box(t.page, page)}
          <span>{t.column}</span>
        </label>
      ),
      cell: (row) => <label>{box(t.one(titleOf(row)), [row])}</label>
    },
    bar: selected.size > 0 && (
      <div class="row selection" role="group" aria-label={t.column}>
        <b role="status">{t.count(selected.size)}</b>
        {actions([...selected.values()], (rows) => mark(rows, false))}
        <button class="plain" onClick={() => setSelected(new Map())}>{t.clear}</button>
      </div>
    )
  }
}
