// The list of declarations, with their last invalid payloads.
import { numberText } from "../../../dashboard/format/numbers.ts"
import { AddButton, FormLink, ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { inPath } from "../../../dashboard/state/api.ts"
import { useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Alert, Badge } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Text } from "../../../dashboard/widgets/Text.tsx"
import type { DeclarationList, Samples } from "../api.ts"
import { CheckedMessages } from "./CheckedMessages.tsx"
import { PayloadForm } from "./PayloadForm.tsx"

const t = {
  title: "Payload formats",
  none:
    "No format is declared. Declare one to read CBOR, MessagePack or Protobuf, or to check payloads against a schema.",
  add: "Declare a format",
  format: "Format",
  withSchema: " with a schema",
  valid: "Valid",
  invalid: "Invalid",
  refused: " refused",
  samples: (name: string) => `Invalid payloads of ${name}`
}

const InvalidSamples = ({ name }: { readonly name: string }) => {
  const { error, value } = useLive<Samples>(`payloads/${inPath(name)}/samples`)
  return (
    <Card title={t.samples(name)} command={ctl("payloads", "samples", name)}>
      <Alert of={error} />
      <CheckedMessages of={value?.messages ?? []} />
    </Card>
  )
}

const List = () => {
  const response = useLive<DeclarationList>("payloads")
  const all = response.value?.payloads
  return (
    <>
      <Card title={t.title} count={all?.length} command={ctl("payloads", "list")} tools={<AddButton verb={t.add} />}>
        <Table
          stacks
          response={response}
          rows={all}
          keyOf={(row) => row.name}
          empty={t.none}
          columns={[
            { title: texts.columns.name, cell: (row) => <FormLink name={row.name} /> },
            { title: texts.parts.topics, cell: (row) => <Text of={row.topics.join(", ")} /> },
            {
              title: t.format,
              cell: (row) => <Text of={`${row.format} ${row.message}`.trim() + (row.has_schema ? t.withSchema : "")} />
            },
            { title: t.valid, kind: "number", cell: (row) => numberText(row.valid) },
            {
              title: t.invalid,
              kind: "number",
              cell: ({ invalid, refuses }) =>
                invalid === 0 ? 0 : <Badge tone="bad">{numberText(invalid) + (refuses ? t.refused : "")}</Badge>
            }
          ]}
        />
      </Card>
      {all?.map(({ invalid, name }) => invalid > 0 && <InvalidSamples key={name} name={name} />)}
    </>
  )
}

export const Payloads = () => (
  <ListOrForm kind="payloads" form={PayloadForm}>
    <List />
  </ListOrForm>
)
