// The addresses on which clients connect, the certificates for them, and the form for a listener.
import { useState } from "preact/hooks"
import { isTlsType, isWebSocketType, usualPorts } from "../../config/listenerTypes.ts"
import type { CertificateMade, Certificates } from "../../features/certificates/api.ts"
import type { ListenerStatus } from "../../manage/listeners/api.ts"
import { type OpenDraft, useBasis, useDraft } from "../forms/basis.tsx"
import { Control } from "../forms/Control.tsx"
import { type Basis, pathOf } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { FieldRow, Fields, MoreFields, NameField, SettingField } from "../forms/Fields.tsx"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../forms/ListOrForm.tsx"
import { messageOf } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { plainText } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { onDemand } from "../widgets/onDemand.tsx"
import { Table } from "../widgets/Table.tsx"
import {
  AcmeConcerns,
  AcmeFields,
  AcmeHelp,
  hasDomains,
  useAcmeConcerns
} from "../../features/certificates/dashboard/Acme.tsx"
import { CaButton, Files } from "./Files.tsx"

const Cas = onDemand(async () => (await import("../../features/certificates/dashboard/Cas.tsx")).Cas)
const ClientCertificates = onDemand(async () =>
  (await import("../../features/certificates/dashboard/ClientCertificates.tsx")).ClientCertificates
)

const t = texts.listeners
const manual = "docs/reference/listeners.md"
const c = texts.columns

export const Listeners = () => (
  <ListOrForm kind="listeners" form={ListenerForm}>
    <List />
    <Files />
    <ClientCertificates />
    <Cas />
  </ListOrForm>
)

const List = () => {
  const response = useLive<ReadonlyArray<ListenerStatus>>("listeners")
  const withAcme = useLive<Certificates>("certificates").value?.acme_listeners ?? []
  const isFine = useAcmeConcerns().length === 0
  const typeOf = ({ name, type }: ListenerStatus) =>
    withAcme.some((one) => one.name === name)
      ? (
        <>
          {type} <Badge tone={isFine ? "good" : "warn"}>{isFine ? texts.acme.works : texts.acme.needsAttention}</Badge>
        </>
      )
      : type
  return (
    <Card
      title={texts.parts.listeners}
      count={response.value?.length}
      command={ctl("listeners", "list")}
      tools={<AddButton verb={t.add} />}
    >
      <AcmeConcerns />
      <Table
        stacks
        response={response}
        rows={response.value}
        keyOf={(row) => row.name}
        columns={[
          { title: c.name, cell: (row) => <FormLink name={row.name} /> },
          { title: c.state, cell: (row) => <State state={row.state} /> },
          { title: t.type, cell: typeOf },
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

/** The form for a listener. For TLS it makes a certificate, takes an uploaded one, or sets up ACME. */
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
  const isFixed = basis.config.fixed.some(({ key }) => forTls.some((one) => key === `${pathOf(listener)}.${one}`))
  const acme = useDraft("acme", "")
  const [source, setSource] = useState(hasDomains(acme) && listener.text("certificate") === "" ? "acme" : "own")
  const mayChoose = forTls.length > 0 && !isFixed
  const isAcme = mayChoose && source === "acme"
  // A listener without any stored key would be gone, so it gets its type in exchange for its files.
  const hasFiles = basis.config.stored.some(({ key }) => key === `${pathOf(listener)}.certificate`)
  const withoutFiles = {
    ...listener,
    entries: { ...listener.entries, ...hasFiles && { type }, certificate: "", key: "" }
  }
  return (
    <Editor
      manual={manual}
      title={name === undefined ? t.new : t.one(name)}
      drafts={isAcme ? [withoutFiles, acme] : [listener]}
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
      {mayChoose && (
        <FieldRow label={texts.acme.source} help={isAcme && <AcmeHelp />}>
          {(ties) => (
            <div class="rows">
              <select {...ties} value={source} onChange={(event) => setSource(event.currentTarget.value)}>
                {Object.entries(texts.acme.sources).map(([one, text]) => <option key={one} value={one}>{text}</option>)}
              </select>
            </div>
          )}
        </FieldRow>
      )}
      {mayChoose && basis.isWritable && !isAcme && <NewCertificate of={listener} />}
      {isAcme ? <AcmeFields of={acme} listener={pathOf(listener)} /> : <Fields of={listener} names={forTls} />}
      <MoreFields of={listener} besides={["type", "address", "port", ...usual, ...forTls]} />
    </Editor>
  )
}

const NewCertificate = ({ of }: { readonly of: OpenDraft }) => {
  const { status, value } = useLive<Certificates>("certificates")
  const { hosts: proposed = [], key_type: usualType = "ecdsa" } = value ?? {}
  const [keyType, setKeyType] = useState<string>()
  const [typed, setTyped] = useState<string>()
  const [{ error, isBusy, made }, setState] = useState<{ made?: CertificateMade; error?: string; isBusy?: true }>({})
  const hosts = typed ?? [...new Set([location.hostname.replace(/^\[|]$/g, ""), ...proposed])].join(", ")
  // Without the broker's proposals, the certificate would lack its host names.
  const mustWait = isBusy === true || status === undefined
  const create = async () => {
    setState({ isBusy: true })
    try {
      const response = await change("POST", "certificates", {
        hosts: hosts.split(/[\s,]+/).filter((one) => one !== ""),
        key_type: keyType
      })
      const made: CertificateMade = await response.json()
      of.enter({ certificate: made.certificate, key: made.key })
      setState({ made })
    } catch (thrown) {
      setState({ error: messageOf(thrown) })
    }
  }
  const help = made
    ? (
      <p class="note good row">
        <span>{[texts.files.trust, ...made.warnings ?? []].join(" ")}</span> <CaButton pem={made.authority} />
      </p>
    )
    : <p>{texts.files.createHint}</p>
  return (
    <>
      <FieldRow label={texts.files.keyType} errors={[]} help={undefined}>
        {(ties) => (
          <select
            {...ties}
            value={keyType ?? usualType}
            onChange={(event) => setKeyType(event.currentTarget.value)}
          >
            {Object.entries(texts.files.keyTypes).map(([type, text]) => <option key={type} value={type}>{text}
            </option>)}
          </select>
        )}
      </FieldRow>
      <FieldRow label={texts.files.hosts} errors={error === undefined ? [] : [error]} help={help}>
        {(ties) => (
          <div class="with-button">
            <input {...ties} {...plainText} value={hosts} onInput={(event) => setTyped(event.currentTarget.value)} />
            <button type="button" aria-disabled={mustWait} onClick={() => mustWait || create()}>
              {texts.files.create}
            </button>
          </div>
        )}
      </FieldRow>
    </>
  )
}
