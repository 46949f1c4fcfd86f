// The connections to other brokers.
import type { BridgesList, ListedBridge } from "../../manage/bridges/api.ts"
import { AddButton, FormLink, ListOrForm } from "../forms/ListOrForm.tsx"
import { inPath } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { Counts, State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Table } from "../widgets/Table.tsx"
import { BridgeForm } from "./BridgeForm.tsx"

const t = texts.bridges
const c = texts.columns

const actionFor = ({ name, state }: ListedBridge) => {
  const order = state === "stopped" ? "start" : "stop"
  return <Action words={t[order]} subject={name} run={() => change("POST", `bridges/${inPath(name)}/${order}`)} />
}

export const Bridges = () => (
  <ListOrForm kind="bridges" form={BridgeForm}>
    <List />
  </ListOrForm>
)

const List = () => {
  const response = useLive<BridgesList>("bridges")
  return (
    <Card
      title={texts.parts.bridges}
      count={response.value?.bridges.length}
      command={ctl("bridges", "list")}
      tools={<AddButton verb={t.add} />}
    >
      <Table
        stacks
        response={response}
        rows={response.value?.bridges}
        keyOf={(row) => row.name}
        empty={t.none}
        columns={[
          { title: c.name, cell: (row) => <FormLink name={row.name} /> },
          { title: c.state, cell: (row) => <State {...row} /> },
          { title: c.address, kind: "minor", cell: (row) => row.address },
          { title: t.out, kind: "number minor", cell: (row) => row.out_per_second },
          { title: t.in, kind: "number minor", cell: (row) => row.in_per_second },
          { title: c.waiting, kind: "number", cell: (row) => row.queued_messages },
          { title: c.dropped, kind: "number minor", cell: (row) => <Counts of={row.dropped} /> },
          { title: c.actions, kind: "actions", cell: actionFor }
        ]}
      />
    </Card>
  )
}
