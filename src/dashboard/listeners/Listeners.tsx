// The addresses on which clients connect.
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import { useLive } from "../state/live.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Table } from "../widgets/Table.tsx"

const c = texts.columns

export const Listeners = () => {
  const answer = useLive<ReadonlyArray<ListenerStatus>>("listeners")
  return (
    <Card title={texts.parts.listeners} count={answer.value?.length} command={ctl("listeners", "list")}>
      <Table
        stacks
        answer={answer}
        rows={answer.value}
        keyOf={(row) => row.name}
        columns={[
          { title: c.name, cell: (row) => row.name },
          { title: c.state, cell: (row) => <State state={row.state} /> },
          { title: c.address, cell: ({ address, port, type }) => `${type} ${address}${port > 0 ? `:${port}` : ""}` },
          { title: texts.parts.clients, kind: "number", cell: (row) => row.connections },
          { title: texts.cluster.limit, kind: "number minor", cell: (row) => row.max_connections }
        ]}
      />
    </Card>
  )
}
