// The broker's own CAs, and the steps of their rotation.
import { useState } from "preact/hooks"
import { stoppedText } from "../../../dashboard/access/leaks.ts"
import { ask, withQuery } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { clientText } from "../../../dashboard/state/tenants.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { ctl } from "../../../dashboard/widgets/Copy.tsx"
import { Action } from "../../../dashboard/widgets/Dialog.tsx"
import { Check } from "../../../dashboard/widgets/Form.tsx"
import { Alert, Badge, showError } from "../../../dashboard/widgets/notices.tsx"
import { save } from "../../../dashboard/widgets/Payload.tsx"
import { Table } from "../../../dashboard/widgets/Table.tsx"
import { Name, Time } from "../../../dashboard/widgets/Text.tsx"
import type { ClientCertificatesPage } from "../api.ts"
import type { Ca, CaList, CasChanged, OldConnectionsPage } from "../caApi.ts"
import { caTexts as t, clientCertificateTexts } from "./texts.ts"

const c = texts.columns
const manual = "docs/guides/rotate-ca.md"
const shownDevices = 20

const saveCrl = ({ id }: Ca) =>
  ask<{ readonly crl: string }>(withQuery("certificates/cas/crl", { ca: id }))
    .then(({ crl }) => save(`emqttd-${id}.crl`, crl), showError)

const OldDevices = () => {
  const connected =
    useLive<OldConnectionsPage>(withQuery("certificates/cas/connections", { limit: shownDevices })).value
  const issued = useLive<ClientCertificatesPage>(
    withQuery("certificates/clients", { old_ca: "true", limit: shownDevices })
  ).value
  const lists = [
    [t.connected, connected?.total, connected?.clients.map(({ client_id: id, tenant }) => clientText({ id, tenant }))],
    [t.notReplaced, issued?.total, issued?.certificates.map(({ name }) => name)]
  ] as const
  return (
    <>
      {lists.map(([title, total = 0, names = []]) =>
        total > 0 && (
          <p key={title}>
            {`${title} (${total}): `}
            {names.map((name, at) => (
              <span key={at}>
                {at > 0 && ", "}
                <Name of={name} />
              </span>
            ))}
            {total > names.length && ", …"}
          </p>
        )
      )}
    </>
  )
}

export const Cas = () => {
  const response = useLive<CaList>("certificates/cas")
  const [counts, setCounts] = useState<string>()
  const [warning, setWarning] = useState<string>()
  const cas = response.value?.cas ?? []
  if (cas.length === 0) return null
  const post = async (step: string, body: object) => {
    const { not_enforced, stopped }: CasChanged = await (await change("POST", `certificates/cas/${step}`, body)).json()
    setCounts(stopped && stoppedText(stopped))
    setWarning(not_enforced.map(({ node, reason }) => t.notConfirmed(node, reason)).join(" ") || undefined)
  }
  const stepsOf = (purpose: Ca["purpose"]) => {
    const trusted = cas.filter((ca) => ca.purpose === purpose && ca.state !== "distrusted")
    const [hasNext, hasRetired] = ["next", "retired"].map((state) => trusted.some((ca) => ca.state === state))
    const file = purpose === "server" ? "emqttd-ca.crt" : "client-ca.crt"
    return trusted.length > 0 && (
      <div key={purpose} role="group" aria-label={t.of[purpose]}>
        <p>
          <strong>{t.of[purpose]}</strong> {hasNext ? t.beforeSwitch : hasRetired && t.beforeDistrust[purpose]}
        </p>
        <p class="row">
          <button type="button" onClick={() => save(file, trusted.map((ca) => ca.certificate).join(""))}>
            {clientCertificateTexts.download(file)}
          </button>
          {!hasNext && !trusted.some((ca) => ca.state === "retired" && ca.has_key) && (
            <Action
              words={t.rotate[purpose]}
              run={() => post("rotate", { purpose })}
            />
          )}
          {hasNext && <Action words={t.switch} isDangerous run={() => post("switch", {})} />}
          {hasRetired && purpose === "server" && <Action words={t.back} run={() => post("switch", { back: true })} />}
          {hasRetired && (
            <Action
              words={t.distrust}
              manual={manual}
              isDangerous
              run={(field) => post("distrust", { purpose, force: field("force") !== "" })}
            >
              <Check label={t.force} name="force" />
            </Action>
          )}
          <Action
            words={t.leaked}
            subject={t.of[purpose]}
            isDangerous
            run={() => post("rotate", { purpose, leaked: true })}
          />
        </p>
      </div>
    )
  }
  return (
    <Card title={t.title} command={ctl("certificates", "ca", "list")}>
      <Alert of={warning} />
      {counts !== undefined && <p class="note">{counts}</p>}
      <Table
        stacks
        response={response}
        rows={cas}
        keyOf={(row) => row.id}
        empty=""
        columns={[
          { title: t.id, cell: (row) => row.id },
          { title: t.purpose, cell: (row) => t.purposes[row.purpose] },
          { title: t.key, kind: "minor", cell: (row) => row.key_type.toUpperCase() },
          { title: c.expires, cell: (row) => <Time at={row.expires_at} /> },
          { title: c.state, cell: ({ state }) => <Badge tone={t.tones[state]}>{state}</Badge> },
          { title: texts.files.usedBy, cell: t.use }
        ]}
        actions={(row) =>
          row.purpose === "client" && row.has_key && <button type="button" onClick={() => saveCrl(row)}>CRL</button>}
      />
      {stepsOf("client")}
      {stepsOf("server")}
      {cas.some(({ state }) => state === "retired" || state === "distrusted") && <OldDevices />}
    </Card>
  )
}
