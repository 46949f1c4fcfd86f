// The model of the table of owners. The simulator uses it, and the tests compare PostgreSQL with it.
import type { OwnerChange, OwnerRow } from "../../src/store/shared/OwnerTable.ts"

/** Returns the row after a change by the node `self`. `fresh` is the new token of the transaction. */
export const changedRow = (
  row: OwnerRow | undefined,
  change: OwnerChange,
  self: string,
  fresh: number
): OwnerRow | undefined => {
  switch (change._tag) {
    case "Read":
      return row
    case "Claim":
      return row === undefined ? { node: self, token: fresh, began: fresh } : { ...row, token: fresh }
    case "Take":
      if (row?.token !== change.token || row.node !== change.from) return row
      return { ...row, node: self, began: change.begins ? row.token : row.began }
    case "Enter":
      if (row !== undefined && row.token >= change.token) return row
      return { node: self, token: change.token, began: change.begins ? change.token : row?.began ?? 0 }
    case "Release":
      return row?.node === self && row.token === change.token ? undefined : row
    default:
      return change satisfies never
  }
}
