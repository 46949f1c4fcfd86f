// The certificates that the broker has issued to clients. The key of a new one can be downloaded until the card closes.
import { useState } from "preact/hooks"
import { stoppedText } from "../../../dashboard/access/leaks.ts"
import { withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { Command, ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge } from "../../../dashboard/widgets/notices.tsx"
import { save } from "../../../dashboard/widgets/Payload.tsx"
import { Pager, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { ClientTenantField, tenantColumn, useTenantFilter } from "../../../dashboard/widgets/Tenant.tsx"
import { Time } from "../../../dashboard/widgets/Text.tsx"
import type { ClientCertificateIssued, ClientCertificatesPage, ClientCertificatesRevoked } from "../api.ts"
import { issueClient } from "./issueClient.ts"
import { clientCertificateTexts as t, newCertificateTexts } from "./texts.ts"

const c = texts.columns
const perPage = 20

const Issued = ({ of }: { readonly of: ClientCertificateIssued }) => (
  <div class="note good">
    <p>{t.once}</p>
    <p class="row">
      {[[`${of.name}.crt`, of.certificate], [`${of.name}.key`, of.key]].map(([file = "", text = ""]) => (
        <button
          key={file}
          type="button"
          onClick={() => save(file, text)}
        >
          {t.download(file)}
        </button>
      ))}
    </p>
    <p>{t.require(of.listener)}</p>
    <Command text={of.listener_command} />
    <p>{t.connect}</p>
    <Command text={of.client_command} />
  </div>
)

export const ClientCertificates = () => {
  const [tenant, filter] = useTenantFilter()
  const pages = usePages(tenant)
  const path = withQuery("certificates/clients", { tenant, limit: perPage, after: pages.after })
  const response = useLive<ClientCertificatesPage>(path)
  const [issued, setIssued] = useState<ClientCertificateIssued>()
  const [counts, setCounts] = useState<string>()
  const [warning, setWarning] = useState<string>()
  const issue = async (field: Fields) => {
    const wanted = { name: field("name"), key_type: field("key_type"), days: Number(field("days")) }
    setIssued(await issueClient({ ...wanted, tenant: field("tenant") || undefined }))
  }
  const revoke = async (serial: string) => {
    const result = await change("POST", "certificates/clients/revoke", { serial })
    const { not_enforced, stopped }: ClientCertificatesRevoked = await result.json()
    if (issued?.serial === serial) setIssued(undefined)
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
      {issued && <Issued of={issued} />}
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
