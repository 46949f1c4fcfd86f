// What a library does wrong with any broker. docs/guides/client-libraries.md tells users of each.
import type { Variant } from "./Library.ts"
import type { Counts } from "./Trial.ts"

export type Situation = "burst" | "SIGTERM" | "SIGKILL" | "client restart" | "denied publish"

interface Defect {
  readonly cause: string
  readonly variants: ReadonlyArray<Variant>
  readonly situations: ReadonlyArray<Situation>
  readonly qos: ReadonlyArray<1 | 2>
  /** The counts that may be above 0. */
  readonly excuses: ReadonlyArray<`${"publisher" | "subscriber"} ${keyof Counts}` | "unreported">
}

export const defects: ReadonlyArray<Defect> = []
