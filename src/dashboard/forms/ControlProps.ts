// The input of every control for a setting.
import type { SettingDeclaration } from "../../manage/config/api.ts"
import type { FieldContent, Value } from "./draft.ts"

export interface ControlProps {
  readonly declaration: SettingDeclaration
  readonly entry: FieldContent
  readonly fallback: Value
  /** An empty field without a default shows it. */
  readonly example?: string | undefined
  /** These attributes tie the control to its label, its explanation and its errors. */
  readonly ties: {
    readonly id?: string
    readonly "aria-labelledby"?: string
    readonly "aria-describedby"?: string
    readonly "aria-invalid"?: boolean
  }
  /** The paths of the errors within a list of tables, such as "1.filter". */
  readonly errorPaths?: ReadonlyArray<string>
  /** `others` are entries for other fields of the table that follow from this one. */
  readonly enter: (entry: FieldContent, others?: Readonly<Record<string, FieldContent>>) => void
}
