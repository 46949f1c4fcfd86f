// The form for a listener. For TLS it makes a certificate, or takes an uploaded one.
import { useState } from "preact/hooks"
import type { CertificateMade, Certificates } from "../../manage/certificates/api.ts"
import { type OpenDraft, useBasis, useDraft } from "../forms/basis.tsx"
import { Control, plainText } from "../forms/Control.tsx"
import { type Basis, pathOf } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { FieldRow, Fields, MoreFields, NameField, SettingField } from "../forms/Fields.tsx"
import type { FormProps } from "../forms/ListOrForm.tsx"
import { messageOf } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { CaButton } from "./Files.tsx"

const t = texts.listeners

const usualPorts = new Map([["tcp", 1883], ["tls", 8883], ["ws", 8083], ["wss", 8084]])

const freePort = ({ inForce }: Basis, type: string): number => {
  let port = usualPorts.get(type) ?? 0
  while (inForce.some(({ key, value }) => /^listeners\..*\.port$/.test(key) && value === port)) port++
  return port
}

export const ListenerForm = ({ name }: FormProps) => {
  const basis = useBasis()
  // Most new listeners are for TLS.
  const listener = useDraft("listeners", name, (entered) => {
    const type = String(entered["type"] || "tls")
    return { name: type, entries: { type, port: String(freePort(basis, type)) } }
  })
  const type = listener.text("type")
  const usual = [...type.startsWith("ws") ? ["path"] : [], ...listener.isNew ? [] : ["enabled"]]
  const forTls = type === "tls" || type === "wss" ? ["certificate", "key"] : []
  const isFixed = basis.config.fixed.some(({ key }) => forTls.some((one) => key === `${pathOf(listener)}.${one}`))
  return (
    <Editor title={name === undefined ? t.new : t.one(name)} drafts={[listener]} removal={t.remove}>
      <Fields of={listener} names={["type"]} />
      <NameField of={listener} />
      <SettingField of={listener} name="address" />
      <SettingField
        of={listener}
        name="port"
        control={(props) => <Control {...props} fallback={usualPorts.get(type) ?? props.fallback} />}
      />
      <Fields of={listener} names={usual} />
      {forTls.length > 0 && basis.isWritable && !isFixed && <NewCertificate of={listener} />}
      <Fields of={listener} names={forTls} />
      <MoreFields of={listener} besides={["type", "address", "port", ...usual, ...forTls]} />
    </Editor>
  )
}

const NewCertificate = ({ of }: { readonly of: OpenDraft }) => {
  const proposed = useLive<Certificates>("certificates").value?.hosts ?? []
  const [typed, setTyped] = useState<string>()
  const [{ error, isBusy, made }, setState] = useState<{ made?: CertificateMade; error?: string; isBusy?: true }>({})
  const hosts = typed ?? [...new Set([location.hostname.replace(/^\[|]$/g, ""), ...proposed])].join(", ")
  const create = async () => {
    setState({ isBusy: true })
    try {
      const response = await change("POST", "certificates", {
        hosts: hosts.split(/[\s,]+/).filter((one) => one !== "")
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
        <span>{texts.files.trust}</span> <CaButton pem={made.authority} />
      </p>
    )
    : <p>{texts.files.createHint}</p>
  return (
    <FieldRow label={texts.files.hosts} errors={error === undefined ? [] : [error]} help={help}>
      {(ties) => (
        <div class="with-button">
          <input {...ties} {...plainText} value={hosts} onInput={(event) => setTyped(event.currentTarget.value)} />
          <button type="button" aria-disabled={isBusy} onClick={() => isBusy || create()}>{texts.files.create}</button>
        </div>
      )}
    </FieldRow>
  )
}
