// The slot through which a feature puts its connections to other systems on the page of the bridges.
import type { FunctionComponent } from "preact"
import type { FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { Slot } from "../../../dashboard/state/Slot.tsx"

export const bridgeKinds = new Slot<{
  /** The settings are `[table.NAME]`. The parameter "table" of the address chooses the form. */
  readonly table: string
  /** The choice in the form for a new bridge. */
  readonly label: string
  readonly Form: FunctionComponent<FormProps>
  /** Stands below the list of the bridges. */
  readonly List: FunctionComponent
}>()
