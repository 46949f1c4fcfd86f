// Switches between the forms for a new bridge and for the kinds that other features add.
import type { Draft } from "../../../dashboard/forms/draft.ts"
import { FieldRow } from "../../../dashboard/forms/Fields.tsx"
import { go } from "../../../dashboard/state/route.ts"
import { bridgeKinds } from "./bridgeKinds.ts"
import { bridgeTexts as t } from "./texts.ts"

export const TypeField = ({ of: { isNew, table } }: { readonly of: Draft }) =>
  !isNew || bridgeKinds.fills.length === 0 ? null : (
    <FieldRow label={t.type}>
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
          <option value="bridges">{t.ownType}</option>
          {bridgeKinds.fills.map((kind) => <option key={kind.table} value={kind.table}>{kind.label}</option>)}
        </select>
      )}
    </FieldRow>
  )
