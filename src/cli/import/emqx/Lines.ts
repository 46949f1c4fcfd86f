// The lines of the whole broker or of one listener, by the names in keys.ts. Plain code without I/O.
import type { Conversion, Gate } from "../Conversion.ts"
import type { FlatSetting } from "../flatSettings.ts"
import type { KeyRow } from "../KeyTable.ts"

export interface Line extends FlatSetting {
  readonly name: string
  readonly zone?: string | undefined
}

export type Lines = ReadonlyArray<Line>

export const named = (lines: Lines, ...names: ReadonlyArray<string>): Lines =>
  lines.filter(({ name }) => names.includes(name))

/** Returns the line that counts for the clients of a zone. */
export const inZone = (lines: Lines, zone: string | undefined, ...names: ReadonlyArray<string>): Line | undefined => {
  const all = named(lines, ...names)
  return all.findLast((line) => line.zone === zone) ?? all.findLast((line) => line.zone === undefined)
}

/** Names an unsupported line, and closes what it has protected. `listener` is the one that the line belongs to. */
export const reportUnsupported = (to: Conversion, line: Line, row: KeyRow, listener?: Gate): void => {
  if (row.status !== "unsupported" || row.kept?.test(line.value)) return
  if (row.closes === undefined) to.note(line, row.text)
  else for (const gate of row.closes) to.close(listener ?? gate, line, row.text)
}
