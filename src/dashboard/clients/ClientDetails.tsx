// Shows one client or address. It shows the events even if the client is offline or was refused.
import { useState } from "preact/hooks"
import { naturally } from "../../base/std/collections.ts"
import type { ClientDetails as Details } from "../../manage/clients/api.ts"
import type { ClientEvent, Events } from "../../manage/events/api.ts"
import { addBan, BanFields } from "../access/Bans.tsx"
import { bytesText, numberText, protocolText, spanText, withLocalTimes } from "../format/numbers.ts"
import { Queue } from "../queues/Queue.tsx"
import { type ClientPanel, clientPanels, clientRecords, clientSections } from "../slots.ts"
import { fitsInPath, inPath, isOpen, mayChange } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { type ClientName, clientText, inTenant, tenantFlag } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { Properties } from "../widgets/Card.tsx"
import { CopyCommand, ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Alert, Badge, type Tone } from "../widgets/notices.tsx"
import { Table } from "../widgets/Table.tsx"
import { Name, Paragraph, Text, Time } from "../widgets/Text.tsx"
import { DeleteAction } from "../widgets/withPreview.tsx"
import { LastValues } from "./LastValues.tsx"
import { subscriptionTexts } from "./texts.ts"
import { useNearMisses } from "./useNearMisses.ts"

const t = texts.client
const c = texts.columns

const toneOf = ({ event, reason }: ClientEvent): Tone => {
  if (event === "connected") return "good"
  if (event === "refused" || (event === "disconnected" && reason !== undefined)) return "bad"
  return event.endsWith("_denied") || event === "messages_dropped" ? "warn" : "idle"
}

export const ClientDetails = ({ id: name, tenant }: ClientName) => {
  const records = clientRecords.fills.map((useRecord) => useRecord({ id: name, tenant }))
  const known = records.find((one) => one.state !== undefined)
  const id = known?.connectsAs && fitsInPath(known.connectsAs) ? known.connectsAs : name
  const pathIn = (list: string, rest = "") => inTenant(`${list}/${inPath(id)}${rest}`, tenant)
  const path = pathIn("clients")
  const subject = clientText({ id, tenant })
  const { error, status, value: client } = useLive<Details>(path)
  const ofClient = useLive<Events>(pathIn("clients", "/events")).value?.events
  const ofAddress = useLive<Events>(`addresses/${inPath(id)}/events`).value?.events ?? []
  const [panel, setPanel] = useState<ClientPanel>()
  const isAddress = tenant === undefined && (client ?? known) === undefined && ofClient?.length === 0 &&
    ofAddress.length > 0
  const events = [...isAddress ? ofAddress : ofClient ?? []].sort((one, other) => one.until - other.until).reverse()
  const state = client?.connected ? t.connected : client ? t.away : status ? t.gone : texts.page.loading
  if (known?.connectsAs === null && client === undefined) {
    return (
      <>
        <div class="row bar">
          <span>{known.state}</span>
          {known.firstActions}
          {known.lastActions(client)}
        </div>
        {known.summary(client)}
      </>
    )
  }
  return (
    <>
      <div class="row bar">
        <span>
          {known?.state ?? <Badge tone={client?.connected ? "good" : "idle"}>{isAddress ? c.address : state}</Badge>}
        </span>
        {records.map((one) => one.firstActions)}
        {clientPanels.fills.filter(({ reads }) => isOpen(reads)).map((one) => (
          <button
            key={one.label}
            aria-pressed={one === panel}
            onClick={() => setPanel(one === panel ? undefined : one)}
          >
            {one.label}
          </button>
        ))}
        {client?.connected && (
          <Action
            words={t.kick}
            subject={subject}
            isDangerous
            run={() => change("DELETE", path)}
          />
        )}
        {client?.connected === false && <DeleteAction words={t.end} subject={subject} path={pathIn("sessions")} />}
        {isOpen("bans", "POST") && (
          <Action
            words={isAddress ? t.banAddress : t.ban}
            manual="docs/operate/limits.md#kick-or-ban-a-client"
            subject={subject}
            isDangerous
            run={(field) => addBan(isAddress ? "address" : "client_id", id, field, tenant)}
          >
            <BanFields />
          </Action>
        )}
        {records.map((one) => one.lastActions(client))}
      </div>
      <Alert of={status === 404 ? records.find((one) => one.error !== undefined)?.error : error} />
      {panel && <panel.View of={isAddress ? { address: id } : { client: id, tenant }} />}
      {records.map((one) => one.summary(client))}
      {client && <Connection client={client} />}
      {clientSections.fills.map((View, index) => <View key={index} name={{ id, tenant }} client={client} />)}
      <div class="row bar">
        <h3>{t.events}</h3>
        <CopyCommand text={ctl("events", ...isAddress ? ["--address"] : tenantFlag(tenant), "--", id)} />
      </div>
      {events.length === 0 ? <p class="empty">{ofClient && t.noEvents}</p> : (
        <ol class="events scroll" tabIndex={0}>
          {events.map((event, index) => (
            <li key={index} class={toneOf(event)}>
              <Time at={event.until} />
              <p>
                <Text of={withLocalTimes(event.message)} />
                {event.times > 1 && event.event !== "messages_dropped" && (
                  <span class="count">{t.times(event.times)}</span>
                )}
                {event.node && (
                  <span class="count">
                    <Text of={event.node} />
                  </span>
                )}
              </p>
            </li>
          ))}
        </ol>
      )}
      {client && <Session client={client} />}
      <LastValues
        id={id}
        tenant={tenant}
        topics={[...new Set([records.flatMap((one) => one.lastTopic ?? []), client?.published_to ?? []].flat())].sort(
          naturally
        )}
      />
      {records.map((one) => one.footer(client))}
    </>
  )
}

const Connection = (
  { client: { connection, in_flight, queue, session, user_name, will } }: { readonly client: Details }
) => (
  <Properties
    of={[
      [c.user, user_name],
      [c.address, connection?.peer],
      [c.protocol, connection && `${protocolText(connection.protocol)} · ${connection.listener}`],
      [c.since, connection && <Time at={connection.connected_at} />],
      [t.keepAlive, connection && spanText(connection.keep_alive_seconds)],
      [t.certificate, connection?.certificate_name],
      [t.mountpoint, connection?.mountpoint],
      [t.expiry, session.expiry_seconds === null ? texts.page.never : spanText(session.expiry_seconds)],
      [t.messagesIn, connection?.messages_in],
      [t.messagesOut, connection?.messages_out],
      [t.bytesIn, connection?.bytes_in && bytesText(connection.bytes_in)],
      [t.bytesOut, connection?.bytes_out && bytesText(connection.bytes_out)],
      [t.queued, numberText(queue.in_memory + queue.on_disk)],
      [t.inFlight, numberText(in_flight.total)],
      [t.will, will?.topic]
    ]}
  />
)

const Session = (
  { client: { client_id, in_flight, queue, session, subscriptions, tenant } }: { readonly client: Details }
) => {
  const waiting = [...in_flight.messages.flatMap(({ message }) => message ?? []), ...queue.messages]
  const { error, suggestions } = useNearMisses(subscriptions.map(({ topic_filter }) => topic_filter))
  const filterCell = ({ topic_filter, withheld }: Details["subscriptions"][number]) => {
    const suggestion = suggestions.get(topic_filter)
    const warning = withheld === undefined
      ? suggestion && subscriptionTexts.nearMiss(suggestion)
      : subscriptionTexts.withheld(withheld.by, withheld.partial, numberText(withheld.missed))
    return warning === undefined ? topic_filter : (
      <>
        <Name of={topic_filter} />
        <Paragraph class="effect warn" of={warning} />
      </>
    )
  }
  return (
    <>
      <h3>
        {t.subscriptions} <span class="count">{numberText(session.subscriptions)}</span>
      </h3>
      <div class="scroll" tabIndex={0}>
        <Table
          rows={subscriptions}
          keyOf={(row) => row.topic_filter}
          empty={t.noSubscriptions}
          columns={[{ title: c.filter, cell: filterCell }, {
            title: c.qos,
            kind: "number",
            cell: (row) => row.qos
          }]}
        />
      </div>
      {error !== undefined && <Paragraph class="note warn" role="alert" of={subscriptionTexts.unchecked(error)} />}
      {queue.withheld !== undefined && (
        <Paragraph class="note warn" of={subscriptionTexts.waiting(numberText(queue.withheld))} />
      )}
      {mayChange() && session.owed > 0 && (
        <>
          <h3>{t.next}</h3>
          <Queue of="sessions" name={client_id} tenant={tenant} />
        </>
      )}
      {!mayChange() && waiting.length > 0 && (
        <>
          <h3>{t.next}</h3>
          <div class="scroll" tabIndex={0}>
            <Table
              rows={waiting}
              keyOf={(_, index) => String(index)}
              columns={[
                { title: c.topic, cell: (row) => row.topic },
                { title: c.size, kind: "number", cell: (row) => bytesText(row.payload_bytes) },
                { title: c.time, kind: "number", cell: (row) => <Time at={row.received_at} /> }
              ]}
            />
          </div>
        </>
      )}
    </>
  )
}
