// Shows one device, also while it is offline: its label, times and credentials.
import { protocolText } from "../../../dashboard/format/numbers.ts"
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
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { ClientDetails } from "../../../manage/clients/api.ts"
import type { UsersPage } from "../../../manage/users/api.ts"
import type { ClientCertificatesPage } from "../../certificates/dashboard/index.ts"
import type { DeviceRow } from "../api.ts"
import { StateBadge, Tags } from "./DeviceList.tsx"
import { RemoveDevice } from "./RemoveDevice.tsx"
import { deviceTexts as t } from "./texts.ts"

const c = texts.columns

interface Props {
  readonly device: DeviceRow
}

const EditDevice = ({ device: { client_id, display_name, note, tags, tenant } }: Props) => {
  const run = (field: Fields) =>
    change("PUT", inTenant(`devices/${inPath(client_id)}`, tenant), {
      display_name: field("name").trim(),
      tags: field("tags").split(",").map((tag) => tag.trim()).filter((tag) => tag !== ""),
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

/** The connection of a device that is online shows its user, address and protocol itself. */
const DeviceSummary = ({ device, hasSession }: Props & { readonly hasSession: boolean }) => {
  const { disconnect_reason, refusal_reason, state } = device
  const isAway = state === "offline" || state === "refused"
  const reason = state === "refused" ? refusal_reason : isAway ? disconnect_reason : state === "silent" && t.silent
  return (
    <>
      {reason && <Paragraph class={state === "offline" ? "note" : "note warn"} of={`${t.states[state]}: ${reason}`} />}
      {device.note && <Paragraph class="note device-note" of={device.note} most={2_000} lines />}
      <Properties
        of={[
          [t.name, device.display_name],
          [t.tags, device.tags.length > 0 && <Tags of={device.tags} />],
          [t.lastSeen, time(device.last_seen_at) || texts.page.never],
          [t.lastMessage, time(device.last_message_at)],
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

export const useDeviceRecord = ({ id, tenant }: ClientName, client: ClientDetails | undefined): ClientRecord => {
  const { error, status, value: device } = useLive<DeviceRow>(inTenant(`devices/${inPath(id)}`, tenant))
  // The user name of a tenant's client is TENANT/NAME, also if it comes from a certificate.
  const owner = tenant ?? login.value?.tenant
  const loginName = owner === undefined
    ? client?.connection?.certificate_name ?? device?.user_name ?? id
    : device?.user_name ?? `${owner}/${id}`
  return {
    state: device && <StateBadge of={device.state} />,
    error: status === 404 ? undefined : error,
    lastTopic: device?.last_topic ?? undefined,
    firstActions: device && <EditDevice device={device} />,
    lastActions: (device ?? client) && <RemoveDevice id={id} tenant={tenant} />,
    summary: device && <DeviceSummary device={device} hasSession={client !== undefined} />,
    footer: device && <Credentials name={loginName} />
  }
}
