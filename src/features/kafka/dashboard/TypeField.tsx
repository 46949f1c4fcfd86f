// Switches between the forms for a new bridge and for a new Kafka source.
import type { Draft } from "../../../dashboard/forms/draft.ts"
import { FieldRow } from "../../../dashboard/forms/Fields.tsx"
import { go } from "../../../dashboard/state/route.ts"
import { texts } from "../../../dashboard/texts.ts"

export const TypeField = ({ of: { isNew, table } }: { readonly of: Draft }) =>
  !isNew ? null : (
    <FieldRow label={texts.bridges.type}>
      {(ties) => (
        <select
          {...ties}
          value={table.name}
          onChange={({ currentTarget }) => {
            go("bridges", undefined, { table: currentTarget.value, form: "new" })
            // The user may choose to keep the entries of this form.
            currentTarget.value = table.name
          }}
        >
          {Object.entries(texts.bridges.types).map(([name, label]) => <option key={name} value={name}>{label}</option>)}
        </select>
      )}
    </FieldRow>
  )
