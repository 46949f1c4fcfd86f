// The connections to other brokers, and the form for one of them.
import { useDraft } from "../../../dashboard/forms/basis.tsx"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../../../dashboard/forms/Fields.tsx"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../../../dashboard/forms/ListOrForm.tsx"
import { Steps, Tester } from "../../../dashboard/forms/Tester.tsx"
import { PartFigures } from "../../../dashboard/overview/Figures.tsx"
import { inPath } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { route } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { KeptQueues } from "../../../dashboard/system/KeptQueues.tsx"
import { Counts, State } from "../../../dashboard/system/State.tsx"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Text } from "../../../dashboard/widgets/Text.tsx"
import type { BridgesList, ListedBridge } from "../api.ts"
import type { BridgeDryRun } from "../dryRun/api.ts"
import { bridgeKinds } from "./bridgeKinds.ts"
import { bridgeTexts as t } from "./texts.ts"
import { TypeField } from "./TypeField.tsx"

const c = texts.columns

const actionFor = ({ name, state }: ListedBridge) => {
  const order = state === "stopped" ? "start" : "stop"
  return <Action words={t[order]} subject={name} run={() => change("POST", `bridges/${inPath(name)}/${order}`)} />
}

export const Bridges = () => {
  const { parameters } = useShared(route)
  const kind = bridgeKinds.fills.find(({ table }) => table === parameters.get("table"))
  return (
    <ListOrForm kind={kind?.table ?? "bridges"} form={kind?.Form ?? BridgeForm}>
      <List />
    </ListOrForm>
  )
}

const List = () => {
  const response = useLive<BridgesList>("bridges")
  return (
    <>
      <Card
        title={t.title}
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
            { title: c.dropped, kind: "number minor", cell: (row) => <Counts of={row.dropped} /> }
          ]}
          actions={actionFor}
        />
      </Card>
      <KeptQueues kind="bridge" />
      {bridgeKinds.fills.map((kind) => <kind.List key={kind.table} />)}
      <PartFigures kind="bridge" of={response.value?.bridges} />
    </>
  )
}

const BridgeForm = ({ name }: FormProps) => {
  const bridge = useDraft("bridges", name, () => ({ entries: { topics: [{}] } }))
  const hasTls = /^(?:mqtts|wss):/m.test(bridge.text("addresses"))
  const usual = ["addresses", "username", "password", ...hasTls ? ["ca", "certificate", "key"] : [], "topics"]
  const tester = (
    <Tester<BridgeDryRun> words={t.test} path="trials/bridge" of={bridge}>
      {({ addresses }) =>
        addresses.map(({ address, steps }) => (
          <div key={address}>
            {addresses.length > 1 && (
              <h3>
                <Text of={address} />
              </h3>
            )}
            <Steps of={steps} />
          </div>
        ))}
    </Tester>
  )
  return (
    <Editor
      manual="docs/guides/edge-bridge.md#configure-the-bridge-on-the-gateway"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[bridge]}
      removal={t.remove}
      testers={tester}
    >
      {name !== undefined && <PresentState name={name} />}
      <TypeField of={bridge} />
      <NameField of={bridge} />
      <Fields of={bridge} names={usual} examples={{ addresses: "mqtts://broker.example" }} />
      <MoreFields of={bridge} besides={usual} />
    </Editor>
  )
}

const PresentState = ({ name }: { readonly name: string }) => {
  const { value } = useLive<ListedBridge>(`bridges/${inPath(name)}`)
  return <div class="inset">{value && <State {...value} />}</div>
}
