// Shows one device, also while it is offline: its state with cause and advice, its alerts, label, times and credentials.
import { protocolText, withLocalTimes } from "../../../dashboard/format/numbers.ts"
import type { ClientRecord } from "../../../dashboard/slots.ts"
import { inPath, isOpen, login, mayChange, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { type ClientName, clientText, inTenant } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Properties } from "../../../dashboard/widgets/Card.tsx"
import { question } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { ClientLink } from "../../../dashboard/widgets/Tenant.tsx"
import { Paragraph, Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { UsersPage } from "../../../manage/users/api.ts"
import { SeverityBadge, useActiveAlerts } from "../../alerts/dashboard/index.ts"
import type { ClientCertificatesPage } from "../../certificates/dashboard/index.ts"
import type { DeviceDetails } from "../api.ts"
import { concernsDevice } from "../state/concernsDevice.ts"
import { StateBadge, Tags, tones } from "./DeviceList.tsx"
import { DeviceTimeline } from "./DeviceTimeline.tsx"
import { RemoveDevice } from "./RemoveDevice.tsx"
import { deviceTexts as t, nameOf, tagsIn } from "./texts.ts"

const c = texts.columns

interface Props {
  readonly device: DeviceDetails
}

const EditDevice = ({ device: { client_id, display_name, note, tags, tenant } }: Props) => {
  const run = (field: Fields) =>
    change("PUT", inTenant(`devices/${inPath(client_id)}`, tenant), {
      display_name: field("name").trim(),
      tags: tagsIn(field("tags")),
      note: field("note")
    })
  const children = (
    <>
      <Field label={t.name} name="name" defaultValue={display_name} wide />
      <Field label={t.tagsField} name="tags" defaultValue={tags.join(", ")} wide />
      <Field label={t.note} name="note" type="lines" defaultValue={note} wide />
    </>
  )
  const subject = clientText({ id: client_id, tenant })
  const ask = () => question.set({ words: t.edit, subject, manual: "docs/guides/devices.md", run, children })
  return mayChange() ? <button onClick={ask}>{t.open}</button> : null
}

const time = (at: number | null) => at !== null && <Time at={at} />

/** The exact reason follows the cause. */
const Cause = ({ device }: Props) => {
  const { advice, cause_text, disconnect_reason, refusal_reason, state, status } = device
  const reason = state === "refused" ? refusal_reason : state === "offline" ? disconnect_reason : null
  return !cause_text && !reason ? null : (
    <div class={`note ${tones[status]}`}>
      {cause_text && <Paragraph class="cause" of={`${cause_text}.`} />}
      {reason && <Paragraph of={`${c.reason}: ${withLocalTimes(reason)}`} />}
      {advice && <Paragraph of={`${t.advice} ${advice}`} />}
    </div>
  )
}

const DeviceAlerts = ({ device }: Props) => {
  const alerts = useActiveAlerts().alerts?.filter((alert) => concernsDevice(alert, device))
  return !alerts?.length ? null : (
    <ul aria-label={t.alerts}>
      {alerts.map((alert) => (
        <li key={alert.id} class="note">
          <SeverityBadge of={alert} /> <Text of={withLocalTimes(alert.message)} most={1_000} />
          {alert.silenced && <span class="count">{t.silenced}</span>}
        </li>
      ))}
    </ul>
  )
}

/** The connection of a device that is online shows its user, address and protocol itself. */
const DeviceSummary = ({ device, hasSession }: Props & { readonly hasSession: boolean }) => {
  const { gateway, login_shared_by, state, tenant, timeline } = device
  const isAway = state === "offline" || state === "refused"
  // A crash loses what has happened since the device was last written.
  const recorded = (at: number | null) => at !== null && <>{time(at)}{device.cause === "broker_crashed" && t.orLater}</>
  return (
    <>
      <Cause device={device} />
      <DeviceAlerts device={device} />
      {login_shared_by && <Paragraph class="note warn" of={t.sharedLogin(login_shared_by)} most={1_000} />}
      {timeline !== undefined && <DeviceTimeline of={timeline} />}
      {device.note && <Paragraph class="note device-note" of={device.note} most={2_000} lines />}
      <Properties
        of={[
          [t.gateway, gateway && <ClientLink id={gateway} tenant={tenant} />],
          [t.connectsAs, device.connects_as],
          [t.tags, device.tags.length > 0 && <Tags of={device.tags} />],
          [t.lastSeen, recorded(device.last_seen_at) || texts.page.never],
          [t.lastMessage, recorded(device.last_message_at)],
          [t.firstSeen, time(device.first_seen_at)],
          [t.refusedAt, state === "refused" && time(device.refused_at)],
          [t.lastConnect, isAway && time(device.connected_at)],
          [c.user, !hasSession && device.user_name],
          [c.address, isAway && device.address],
          [c.protocol, isAway && device.protocol !== null && protocolText(device.protocol)]
        ]}
      />
    </>
  )
}

/** Shows the built-in user and the issued certificates that have the name with which the device logs in. */
const Credentials = ({ name }: { readonly name: string }) => {
  const users = useLive<UsersPage>(withQuery("users", { name }))
  const issued = useLive<ClientCertificatesPage>(withQuery("certificates/clients", { name, limit: 10 }))
  const rows = [
    ...users.value?.users.map(({ client_id, disabled }) => ({
      what: t.user(name),
      state: disabled ? t.disabled : client_id === undefined ? t.valid : t.bound(client_id)
    })) ?? [],
    ...issued.value?.certificates.map(({ expires_at, revoked_at, serial }) => ({
      what: t.certificate(name, serial),
      state: revoked_at !== null ? t.revoked : expires_at < Date.now() ? t.expired : t.valid
    })) ?? []
  ]
  return (
    <>
      <h3>{t.credentials}</h3>
      <Alert of={users.error ?? issued.error} />
      <Table
        rows={users.value && (issued.value || !isOpen("certificates/clients")) ? rows : undefined}
        keyOf={(row) => row.what}
        empty={t.noCredentials(name)}
        columns={[{ title: c.name, cell: (row) => row.what }, { title: c.state, cell: (row) => row.state }]}
      />
    </>
  )
}

export const useDeviceRecord = ({ id, tenant }: ClientName): ClientRecord => {
  const { error, status, value: device } = useLive<DeviceDetails>(inTenant(`devices/${inPath(id)}`, tenant))
  // The user name of a tenant's client is TENANT/NAME, also if it comes from a certificate.
  const owner = tenant ?? login.value?.tenant
  const loginName = (certified: string | null | undefined) =>
    owner === undefined ? certified ?? device?.user_name ?? id : device?.user_name ?? `${owner}/${id}`
  return {
    state: device && (
      <>
        {nameOf(device) !== id && (
          <b class="device-name">
            <Text of={nameOf(device)} isName />
          </b>
        )}
        <StateBadge of={device.status} />
        {device.status_since && (
          <span class="quiet">
            {` ${texts.page.since} `}
            <Time at={device.status_since} />
          </span>
        )}
      </>
    ),
    // Only a device that a watch knows from messages has the field `gateway`.
    connectsAs: device?.gateway !== undefined ? null : device?.client_id === id ? device.connects_as : undefined,
    error: status === 404 ? undefined : error,
    lastTopic: device?.last_topic ?? undefined,
    firstActions: device && <EditDevice device={device} />,
    lastActions: (client) => (device ?? client) && <RemoveDevice id={id} tenant={tenant} />,
    summary: (client) => device && <DeviceSummary device={device} hasSession={client !== undefined} />,
    footer: (client) => device && <Credentials name={loginName(client?.connection?.certificate_name)} />
  }
}
