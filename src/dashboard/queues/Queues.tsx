// All messages that wait: for clients, shared groups, bridges and message rules, or for their time.
import { useState } from "preact/hooks"
import type { ListedSession, SessionsPage } from "../../manage/sessions/api.ts"
import { waitingLines } from "../slots.ts"
import { mayChange, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { partOf } from "../state/parts.ts"
import { go } from "../state/route.ts"
import { clientText, goToClient } from "../state/tenants.ts"
import { KeptQueues } from "../system/KeptQueues.tsx"
import { texts } from "../texts.ts"
import { Card, Details } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { tenantColumn } from "../widgets/Tenant.tsx"
import { NameLink } from "../widgets/Text.tsx"
import { Delayed } from "./Delayed.tsx"
import { Queue } from "./Queue.tsx"
import { WaitingGroups } from "./WaitingGroups.tsx"

const c = texts.columns
const t = {
  clients: "Queues of clients",
  none: "No message waits for a client.",
  outbound: "Queues of bridges and message rules",
  kind: "Part",
  messages: "Messages"
} as const

export const Queues = () => (
  <>
    <OfClients />
    <WaitingGroups />
    <OfParts />
    <KeptQueues />
    <Delayed />
  </>
)

const nameOf = ({ client_id: id, tenant }: ListedSession) => ({ id, tenant })

const OfClients = () => {
  const pages = usePages()
  const [open, setOpen] = useState<ListedSession>()
  const response = useLive<SessionsPage>(
    withQuery("sessions", { sort: "owed", order: "desc", limit: 20, after: pages.after })
  )
  const { next, sessions } = response.value ?? {}
  const rows = sessions?.filter(({ owed }) => owed > 0)
  return (
    <>
      <Card title={t.clients} command={ctl("sessions", "list", "--sort=owed", "--order=desc")}>
        <Table
          stacks
          response={response}
          rows={rows}
          keyOf={(row) => `${row.node} ${clientText(nameOf(row))}`}
          empty={t.none}
          columns={[
            { title: c.client, cell: (row) => <NameLink of={row.client_id} open={() => goToClient(nameOf(row))} /> },
            {
              title: c.state,
              cell: ({ connected }) => (
                <Badge tone={connected ? "good" : "idle"}>
                  {connected ? texts.client.connected : texts.client.away}
                </Badge>
              )
            },
            tenantColumn(rows),
            { title: c.waiting, kind: "number", cell: (row) => row.owed }
          ]}
          actions={mayChange() && ((row) => <button onClick={() => setOpen(row)}>{t.messages}</button>)}
        />
        <Pager pages={pages} next={rows?.length === sessions?.length ? next : null} />
      </Card>
      {open && (
        <Details key={open} name={clientText(nameOf(open))} close={() => setOpen(undefined)}>
          <Queue of="sessions" name={open.client_id} tenant={open.tenant} />
        </Details>
      )}
    </>
  )
}

const OfParts = () => {
  const rows = waitingLines.fills.flatMap((useLines) => useLines()).filter(({ messages }) => messages > 0)
  return rows.length === 0 ? null : (
    <Card title={t.outbound} count={rows.length}>
      <Table
        rows={rows}
        keyOf={({ name, part }) => `${part} ${name}`}
        columns={[
          { title: c.name, cell: ({ name, part }) => <NameLink of={name} open={() => go(part)} /> },
          { title: t.kind, cell: ({ part }) => partOf(part).title },
          { title: c.waiting, kind: "number", cell: (row) => row.messages }
        ]}
      />
    </Card>
  )
}
