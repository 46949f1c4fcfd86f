// The fields for ACME in the form of a listener, and the state of the certificate that comes from there.
import { useContext } from "preact/hooks"
import type { OpenDraft } from "../../../dashboard/forms/basis.tsx"
import type { ControlProps } from "../../../dashboard/forms/ControlProps.ts"
import { isWithin, textOf } from "../../../dashboard/forms/draft.ts"
import { errorsContext, Fields, MoreFields, SettingField } from "../../../dashboard/forms/Fields.tsx"
import { useLive } from "../../../dashboard/state/live.ts"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Paragraph, Text } from "../../../dashboard/widgets/Text.tsx"
import type { Attention } from "../../../manage/overview/api.ts"
import { acmeTexts as t } from "./texts.ts"

/** Empty while the certificate is there and no renewal has failed. */
export const useAcmeConcerns = (): ReadonlyArray<string> => {
  const concerns = useLive<Attention>("attention").value?.concerns
    .filter(({ kind, subject }) => kind === "certificate" && /^acme\b/.test(subject)) ?? []
  return [...new Set(concerns.map(({ message, subject }) => `ACME${subject.slice(4)}: ${message}`))]
}

export const AcmeConcerns = () => (
  <>{useAcmeConcerns().map((line, at) => <Paragraph key={at} class="note warn" of={line} most={1_000} />)}</>
)

export const AcmeHelp = () => (
  <>
    <p>{t.hint}</p>
    <AcmeConcerns />
  </>
)

export const hasDomains = (acme: OpenDraft): boolean => acme.text("domains") !== "[]"

const isLetsEncrypt = (directory: string): boolean => directory === "letsencrypt" || directory === "staging"

const Directory = ({ enter, entry, fallback, ties }: ControlProps) => {
  const text = String(entry) || textOf(fallback)
  // Another CA has other terms. An empty entry would mean Let's Encrypt.
  const choose = ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
    enter(value || `""`, isLetsEncrypt(value) && isLetsEncrypt(text) ? {} : { accept_terms: "" })
  return (
    <div class="rows">
      <select {...ties} value={isLetsEncrypt(text) ? text : ""} onInput={choose}>
        {Object.entries(t.servers).map(([value, name]) => <option key={value} value={value}>{name}</option>)}
      </select>
      {!isLetsEncrypt(text) && (
        <input
          {...plainText}
          aria-label={t.url}
          placeholder={t.url}
          value={text === `""` ? "" : text}
          onInput={choose}
        />
      )}
    </div>
  )
}

export const AcmeFields = ({ listener, of }: { readonly of: OpenDraft; readonly listener: string }) => {
  const { errors, isAttempted } = useContext(errorsContext)
  // Without domains, the broker misses the certificate, whose field is not shown.
  const lacksDomains = !hasDomains(of) && errors.some(({ key }) => isWithin(key, `${listener}.certificate`))
  return (
    <>
      <SettingField
        of={of}
        name="domains"
        example="broker.example.com"
        errors={lacksDomains && isAttempted ? [t.noDomain] : []}
      />
      <Fields of={of} names={["email", "key_type"]} />
      <SettingField of={of} name="directory" explanation={[]} control={(props) => <Directory {...props} />} />
      <SettingField
        of={of}
        name="accept_terms"
        explanation={[]}
        control={({ declaration, enter, entry, ties }) => (
          <div class="row">
            <input
              {...ties}
              type="checkbox"
              checked={entry === "true"}
              onChange={() => enter(entry === "true" ? "" : "true")}
            />
            <span class="small">
              <Text of={isLetsEncrypt(of.text("directory")) ? declaration.explanation.join(" ") : t.otherTerms} />
            </span>
          </div>
        )}
      />
      <MoreFields of={of} title={t.more} besides={["domains", "email", "key_type", "directory", "accept_terms"]} />
    </>
  )
}
