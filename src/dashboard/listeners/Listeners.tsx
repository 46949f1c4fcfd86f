// The addresses on which clients connect, the certificates for them, and the form for a listener.
import { isTlsType, isWebSocketType, usualPorts } from "../../config/listenerTypes.ts"
import type { ListenerFailures, ListenerStatus } from "../../manage/listeners/api.ts"
import { useBasis, useDraft } from "../forms/basis.tsx"
import { Control } from "../forms/Control.tsx"
import type { Basis } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { Fields, MoreFields, NameField, SettingField } from "../forms/Fields.tsx"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../forms/ListOrForm.tsx"
import { listenersAdditions } from "../slots.ts"
import { useInUse } from "../state/inUse.ts"
import { useLive } from "../state/live.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Alert } from "../widgets/notices.tsx"
import { MissingNodes, Table } from "../widgets/Table.tsx"
import { Name } from "../widgets/Text.tsx"
import { Files } from "./Files.tsx"

const t = texts.listeners
const manual = "docs/reference/listeners.md"
const c = texts.columns

export const Listeners = () => (
  <ListOrForm kind="listeners" form={ListenerForm}>
    <List />
    <Files />
    {listenersAdditions.fills.map(({ Cards }, index) => <Cards key={index} />)}
  </ListOrForm>
)

const List = () => {
  const response = useLive<ReadonlyArray<ListenerStatus>>("listeners")
  const { failures = [], missing } = useLive<ListenerFailures>("listeners/failures").value ?? {}
  const isCluster = useInUse("cluster")
  const stateOf = ({ name, state }: ListenerStatus) => {
    const own = failures.filter(({ listener }) => listener === name)
    if (own.length === 0) return <State state={state} />
    const lines = new Set(own.map(({ node, reason }) => isCluster ? t.failedOn(node, reason) : reason))
    return <State state="troubled" reason={[...lines].join(" · ")} />
  }
  const badges = listenersAdditions.fills.map(({ useBadge }) => useBadge())
  return (
    <Card
      title={texts.parts.listeners}
      count={response.value?.length}
      command={ctl("listeners", "list")}
      tools={<AddButton verb={t.add} />}
    >
      {listenersAdditions.fills.map(({ Notes }, index) => <Notes key={index} />)}
      <MissingNodes of={missing} />
      {failures.filter(({ listener }) => response.value?.every(({ name }) => name !== listener)).map((one) => (
        <Alert key={one.listener + one.node} of={`${t.one(one.listener)}. ${t.failedOn(one.node, one.reason)}`} />
      ))}
      <Table
        stacks
        response={response}
        rows={response.value}
        keyOf={(row) => row.name}
        columns={[
          { title: c.name, cell: (row) => <FormLink name={row.name} /> },
          { title: c.state, cell: stateOf },
          {
            title: t.type,
            cell: (row) => (
              <>
                <Name of={row.type} />
                {badges.map((badgeOf) => badgeOf(row))}
              </>
            )
          },
          { title: c.address, cell: ({ address, port }) => port > 0 ? `${address}:${port}` : address },
          { title: texts.parts.clients, kind: "number", cell: (row) => row.connections },
          { title: t.limit, kind: "number minor", cell: (row) => row.max_connections }
        ]}
      />
    </Card>
  )
}

const portOfType = new Map(Object.entries(usualPorts))

const freePort = ({ inForce }: Basis, type: string): number => {
  let port = portOfType.get(type) ?? 0
  while (inForce.some(({ key, value }) => /^listeners\..*\.port$/.test(key) && value === port)) port++
  return port
}

const ListenerForm = ({ name }: FormProps) => {
  const basis = useBasis()
  // Most new listeners are for TLS.
  const listener = useDraft("listeners", name, (entered) => {
    const type = String(entered["type"] || "tls")
    return { name: type, entries: { type, port: String(freePort(basis, type)) } }
  })
  const type = listener.text("type")
  const usual = [...isWebSocketType(type) ? ["path"] : [], ...listener.isNew ? [] : ["enabled"]]
  const forTls = isTlsType(type) ? ["certificate", "key"] : []
  const tls = listenersAdditions.fills.map(({ useTlsFields }) => useTlsFields(listener)).find(Boolean)
  return (
    <Editor
      manual={manual}
      title={name === undefined ? t.new : t.one(name)}
      drafts={tls?.drafts ?? [listener]}
      removal={t.remove}
    >
      <Fields of={listener} names={["type"]} />
      <NameField of={listener} />
      <SettingField of={listener} name="address" />
      <SettingField
        of={listener}
        name="port"
        control={(props) => <Control {...props} fallback={portOfType.get(type) ?? props.fallback} />}
      />
      <Fields of={listener} names={usual} />
      {tls?.fields ?? <Fields of={listener} names={forTls} />}
      <MoreFields of={listener} besides={["type", "address", "port", ...usual, ...forTls]} />
    </Editor>
  )
}
