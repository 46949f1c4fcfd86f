// The addresses on which clients connect, and the certificates for them.
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import { AddButton, FormLink, ListOrForm } from "../forms/ListOrForm.tsx"
import { useLive } from "../state/live.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Table } from "../widgets/Table.tsx"
import { Files } from "./Files.tsx"
import { ListenerForm } from "./ListenerForm.tsx"

const t = texts.listeners
const c = texts.columns

export const Listeners = () => (
  <ListOrForm kind="listeners" form={ListenerForm}>
    <List />
    <Files />
  </ListOrForm>
)

const List = () => {
  const response = useLive<ReadonlyArray<ListenerStatus>>("listeners")
  return (
    <Card
      title={texts.parts.listeners}
      count={response.value?.length}
      command={ctl("listeners", "list")}
      tools={<AddButton verb={t.add} />}
    >
      <Table
        stacks
        response={response}
        rows={response.value}
        keyOf={(row) => row.name}
        columns={[
          { title: c.name, cell: (row) => <FormLink name={row.name} /> },
          { title: c.state, cell: (row) => <State state={row.state} /> },
          { title: t.type, cell: (row) => row.type },
          { title: c.address, cell: ({ address, port }) => port > 0 ? `${address}:${port}` : address },
          { title: texts.parts.clients, kind: "number", cell: (row) => row.connections },
          { title: t.limit, kind: "number minor", cell: (row) => row.max_connections }
        ]}
      />
    </Card>
  )
}
