// The form for a sink. The form of a message rule has the same fields and the same test.
import { type OpenDraft, useDraft } from "../../../dashboard/forms/basis.tsx"
import type { ControlProps } from "../../../dashboard/forms/ControlProps.ts"
import type { Draft } from "../../../dashboard/forms/draft.ts"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, NameField, SettingField } from "../../../dashboard/forms/Fields.tsx"
import type { FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { Steps, Tester } from "../../../dashboard/forms/Tester.tsx"
import { login } from "../../../dashboard/state/api.ts"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import type { SinkDryRun } from "../../../manage/trials/api.ts"
import { splitPassword } from "./splitPassword.ts"
import { sinkTexts as t } from "./texts.ts"

export const sinkForms = () => login.value?.sinks ?? {}

export const useSink = (name: string | undefined): OpenDraft =>
  useDraft("sinks", name, (entered) => {
    const type = String(entered["type"] || Object.keys(sinkForms())[0])
    return { name: type, entries: { type } }
  })

/** A URL that is typed is split when the field is left, because its password may have an @. */
const urlControl = ({ enter, entry, example, ties }: ControlProps) => {
  const enterSplit = (text: string) => {
    const { url = text, ...others } = splitPassword(text, sinkForms()) ?? {}
    enter(url, others)
  }
  return (
    <input
      {...ties}
      {...plainText}
      class="text"
      value={String(entry)}
      placeholder={example}
      onInput={({ currentTarget: { value }, data }) => data?.length === 1 ? enter(value) : enterSplit(value)}
      onBlur={({ currentTarget: { value } }) => splitPassword(value, sinkForms()) && enterSplit(value)}
    />
  )
}

export const SinkFields = ({ of }: { readonly of: OpenDraft }) => {
  const usual = sinkForms()[of.text("type")]?.usual ?? {}
  return (
    <>
      <Fields of={of} names={["type"]} />
      <NameField of={of} label={t.name} />
      {Object.entries(usual).map(([name, example]) => (
        <SettingField
          key={name}
          of={of}
          name={name}
          example={example || undefined}
          control={name === "url" ? urlControl : undefined}
        />
      ))}
      <MoreFields of={of} besides={["type", ...Object.keys(usual)]} title={t.more} />
    </>
  )
}

interface TestProps {
  readonly of: Draft
  readonly template?: string
  readonly hasError?: boolean
}

export const SinkTest = ({ hasError, of, template }: TestProps) => (
  <Tester<SinkDryRun> words={t.test} path="trials/sink" of={of} more={template ? { template } : {}} hasError={hasError}>
    {({ steps }) => <Steps of={steps} />}
  </Tester>
)

export const SinkForm = ({ name }: FormProps) => {
  const sink = useSink(name)
  return (
    <Editor
      manual="docs/reference/sinks.md"
      title={name === undefined ? t.new : t.one(name)}
      drafts={[sink]}
      removal={t.remove}
      testers={<SinkTest of={sink} />}
    >
      <SinkFields of={sink} />
    </Editor>
  )
}
