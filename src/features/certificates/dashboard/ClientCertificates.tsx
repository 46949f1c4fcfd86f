// The certificates that the broker has issued to clients. The key of a new one can be downloaded until the card closes.
import { useState } from "preact/hooks"
import { isTlsType } from "../../../config/listenerTypes.ts"
import { stoppedText } from "../../../dashboard/access/leaks.ts"
import type { Basis } from "../../../dashboard/forms/draft.ts"
import { saveChange } from "../../../dashboard/forms/saveChange.tsx"
import { mayUse, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { Command, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge, showError } from "../../../dashboard/widgets/notices.tsx"
import { save } from "../../../dashboard/widgets/Payload.tsx"
import { ShownOnce } from "../../../dashboard/widgets/ShownOnce.tsx"
import { Pager, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { ClientTenantField, tenantColumn, useTenantFilter } from "../../../dashboard/widgets/Tenant.tsx"
import { Paragraph, Time } from "../../../dashboard/widgets/Text.tsx"
import type { ListenerStatus } from "../../../manage/listeners/api.ts"
import type {
  Certificates,
  ClientCertificateIssued,
  ClientCertificatesPage,
  ClientCertificatesRevoked
} from "../api.ts"
import { requiringSettings } from "../requiringSettings.ts"
import { issueClient } from "./issueClient.ts"
import { clientCertificateTexts as t, newCertificateTexts } from "./texts.ts"

const c = texts.columns
const perPage = 20

const Issued = ({ of }: { readonly of: ClientCertificateIssued }) => (
  <ShownOnce>
    {(taken) => (
      <>
        <p>{t.once}</p>
        <p class="row">
          <button onClick={() => save(`${of.name}.crt`, of.certificate)}>{t.download(`${of.name}.crt`)}</button>
          <button
            onClick={() => {
              save(`${of.name}.key`, of.key)
              taken()
            }}
          >
            {t.download(`${of.name}.key`)}
          </button>
        </p>
        <p>{t.connect}</p>
        <Command text={of.client_command} />
      </>
    )}
  </ShownOnce>
)

/** Says for each TLS listener whether it requires the certificates, and lets it do so in one step. */
const Requirements = () => {
  const caFile = useLive<Certificates>("certificates").value?.client_ca_file
  const listeners = useLive<ReadonlyArray<ListenerStatus>>("listeners").value?.filter(({ type }) => isTlsType(type))
  const inForce = useLive<Basis["inForce"]>("settings").value
  if (caFile === undefined || listeners === undefined || inForce === undefined) return null
  const valueOf = (name: string, key: string) => inForce.find((one) => one.key === `listeners.${name}.${key}`)?.value
  const ask = (name: string) =>
    saveChange({ set: requiringSettings(name, caFile) }, { asks: { words: t.require, subject: name } }).catch(showError)
  return listeners.length === 0 ? <p class="note">{t.noListener}</p> : (
    <>
      {listeners.map(({ name }) => {
        const isRequired = valueOf(name, "client_certificate") === "required"
        const isOwn = String(valueOf(name, "ca")).includes(caFile.replace(/[^-]*$/, ""))
        return (
          <div key={name} class="row bar">
            <Paragraph class="quiet" of={t.requires(name, isRequired, isOwn)} />
            {!(isRequired && isOwn) && mayUse("PATCH", "config") && (
              <button onClick={() => ask(name)}>{t.require.verb}</button>
            )}
          </div>
        )
      })}
    </>
  )
}

export const ClientCertificates = () => {
  const [tenant, filter] = useTenantFilter()
  const pages = usePages(tenant)
  const path = withQuery("certificates/clients", { tenant, limit: perPage, after: pages.after })
  const response = useLive<ClientCertificatesPage>(path)
  const [issued, setIssued] = useState<ReadonlyArray<ClientCertificateIssued>>([])
  const [counts, setCounts] = useState<string>()
  const [warning, setWarning] = useState<string>()
  const issue = async (field: Fields) => {
    const wanted = { name: field("name"), key_type: field("key_type"), days: Number(field("days")) }
    const made = await issueClient({ ...wanted, tenant: field("tenant") || undefined })
    setIssued((all) => [made, ...all])
  }
  const revoke = async (serial: string) => {
    const result = await change("POST", "certificates/clients/revoke", { serial })
    const { not_enforced, stopped }: ClientCertificatesRevoked = await result.json()
    setIssued((all) => all.filter((one) => one.serial !== serial))
    setCounts(stopped && stoppedText(stopped))
    setWarning(not_enforced.map(({ node, reason }) => t.notEnforced(node, reason)).join(" ") || undefined)
  }
  const issuing = (
    <Action words={t.issue} manual="docs/guides/mutual-tls.md#issue-a-client-certificate" run={issue}>
      <Field label={c.name} name="name" required wide />
      <ClientTenantField tenant={tenant} />
      <Field label={newCertificateTexts.keyType} name="key_type" options={newCertificateTexts.keyTypes} />
      <Field label={c.expires} name="days" options={t.days} defaultValue="1825" />
    </Action>
  )
  return (
    <Card
      title={t.title}
      count={response.value?.total}
      command={ctl("certificates", "list")}
      tools={<>{filter}{issuing}</>}
    >
      {issued.map((one) => <Issued key={one.serial} of={one} />)}
      <Requirements />
      <Alert of={warning} />
      {counts !== undefined && <p class="note">{counts}</p>}
      <Table
        stacks
        response={response}
        rows={response.value?.certificates}
        keyOf={(row) => row.serial}
        empty={t.none}
        columns={[
          { title: c.name, cell: (row) => row.name },
          tenantColumn(response.value?.certificates, "minor"),
          { title: t.serial, kind: "minor", cell: (row) => row.serial },
          { title: c.expires, cell: (row) => <Time at={row.expires_at} /> },
          {
            title: c.state,
            cell: ({ expires_at, revoked_at }) =>
              revoked_at === null && expires_at > Date.now()
                ? <Badge tone="good">{t.valid}</Badge>
                : <Badge tone="bad">{revoked_at === null ? t.expired : t.revoked}</Badge>
          }
        ]}
        actions={({ name, revoked_at, serial }) =>
          revoked_at === null && (
            <Action
              words={t.revoke}
              subject={`${name} ${serial}`}
              isDangerous
              run={() => revoke(serial)}
            />
          )}
      />
      <Pager pages={pages} next={response.value?.next} />
    </Card>
  )
}
