// The meanings that a column of an imported file can have.
export const columns = ["name", "password", "client_id", "tags", "topics", "display_name", "note", "generated"] as const
export type Column = typeof columns[number]
export const meanings = [...columns, "ignore"] as const
/** The columns of a file that are shown, and can be mapped. */
export const maxColumns = 200
