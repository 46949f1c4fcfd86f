// Adds the certificates to the page of listeners. Its form then makes a certificate, takes an uploaded one, or sets
// up ACME.
import { useState } from "preact/hooks"
import { isTlsType } from "../../../config/listenerTypes.ts"
import { type OpenDraft, useBasis, useDraft } from "../../../dashboard/forms/basis.tsx"
import { pathOf } from "../../../dashboard/forms/draft.ts"
import { FieldRow, Fields } from "../../../dashboard/forms/Fields.tsx"
import { CaButton } from "../../../dashboard/listeners/Files.tsx"
import type { ListenersAddition } from "../../../dashboard/slots.ts"
import { messageOf } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Badge } from "../../../dashboard/widgets/notices.tsx"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import type { CertificateMade, Certificates } from "../api.ts"
import { AcmeConcerns, AcmeFields, AcmeHelp, hasDomains, useAcmeConcerns } from "./Acme.tsx"
import { acmeTexts, newCertificateTexts as t } from "./texts.ts"

const Cas = onDemand(async () => (await import("./Cas.tsx")).Cas)
const ClientCertificates = onDemand(async () => (await import("./ClientCertificates.tsx")).ClientCertificates)

const Cards = () => (
  <>
    <ClientCertificates />
    <Cas />
  </>
)

const useBadge: ListenersAddition["useBadge"] = () => {
  const withAcme = useLive<Certificates>("certificates").value?.acme_listeners ?? []
  const isFine = useAcmeConcerns().length === 0
  return ({ name }) =>
    withAcme.some((one) => one.name === name) && (
      <>
        {" "}
        <Badge tone={isFine ? "good" : "warn"}>{isFine ? acmeTexts.works : acmeTexts.needsAttention}</Badge>
      </>
    )
}

const forTls = ["certificate", "key"]

const useTlsFields: ListenersAddition["useTlsFields"] = (listener) => {
  const basis = useBasis()
  const type = listener.text("type")
  const isFixed = basis.config.fixed.some(({ key }) => forTls.some((one) => key === `${pathOf(listener)}.${one}`))
  const acme = useDraft("acme", "")
  const [source, setSource] = useState(hasDomains(acme) && listener.text("certificate") === "" ? "acme" : "own")
  if (!isTlsType(type) || isFixed) return undefined
  const isAcme = source === "acme"
  // A listener without any stored key would be gone, so it gets its type in exchange for its files.
  const hasFiles = basis.config.stored.some(({ key }) => key === `${pathOf(listener)}.certificate`)
  const withoutFiles = {
    ...listener,
    entries: { ...listener.entries, ...hasFiles && { type }, certificate: "", key: "" }
  }
  const fields = (
    <>
      <FieldRow label={acmeTexts.source} help={isAcme && <AcmeHelp />}>
        {(ties) => (
          <div class="rows">
            <select {...ties} value={source} onChange={(event) => setSource(event.currentTarget.value)}>
              {Object.entries(acmeTexts.sources).map(([one, text]) => <option key={one} value={one}>{text}</option>)}
            </select>
          </div>
        )}
      </FieldRow>
      {basis.isWritable && !isAcme && <NewCertificate of={listener} />}
      {isAcme ? <AcmeFields of={acme} listener={pathOf(listener)} /> : <Fields of={listener} names={forTls} />}
    </>
  )
  return { fields, drafts: isAcme ? [withoutFiles, acme] : [listener] }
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
        <span>{[t.trust, ...made.warnings ?? []].join(" ")}</span> <CaButton pem={made.authority} />
      </p>
    )
    : <p>{t.createHint}</p>
  return (
    <>
      <FieldRow label={t.keyType} errors={[]} help={undefined}>
        {(ties) => (
          <select
            {...ties}
            value={keyType ?? usualType}
            onChange={(event) => setKeyType(event.currentTarget.value)}
          >
            {Object.entries(t.keyTypes).map(([type, text]) => <option key={type} value={type}>{text}</option>)}
          </select>
        )}
      </FieldRow>
      <FieldRow label={t.hosts} errors={error === undefined ? [] : [error]} help={help}>
        {(ties) => (
          <div class="with-button">
            <input {...ties} {...plainText} value={hosts} onInput={(event) => setTyped(event.currentTarget.value)} />
            <button type="button" aria-disabled={mustWait} onClick={() => mustWait || create()}>
              {t.create}
            </button>
          </div>
        )}
      </FieldRow>
    </>
  )
}

export const listenersAddition: ListenersAddition = { Notes: AcmeConcerns, Cards, useBadge, useTlsFields }
