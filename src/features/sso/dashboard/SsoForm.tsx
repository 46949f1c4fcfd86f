// The form for single sign-on, and its test login. The test runs in another tab, so the entries stay.
import { useLayoutEffect } from "preact/hooks"
import { type OpenDraft, useBasis, useDraft, WithBasis } from "../../../dashboard/forms/basis.tsx"
import { changeOf } from "../../../dashboard/forms/draft.ts"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { Fields, MoreFields, SettingField } from "../../../dashboard/forms/Fields.tsx"
import { Steps, Tester } from "../../../dashboard/forms/Tester.tsx"
import { messageOf, send } from "../../../dashboard/state/api.ts"
import { Card } from "../../../dashboard/widgets/Card.tsx"
import { Command } from "../../../dashboard/widgets/Copy.tsx"
import { Code } from "../../../dashboard/widgets/Text.tsx"
import type { SsoDryRun } from "../api.ts"
import { redirectUri } from "./ssoLogin.ts"
import { ssoTexts as t } from "./texts.ts"

const usual = ["issuer", "client_id", "client_secret", "administrators", "viewers"]

export const SsoForm = () => (
  <WithBasis>
    <Form />
  </WithBasis>
)

const Form = () => {
  const draft = useDraft("sso", "")
  const testers = (
    <>
      <Addresses />
      <TestLogin of={draft} />
    </>
  )
  return (
    <Editor
      manual="docs/guides/single-sign-on.md"
      title={t.title}
      drafts={[draft]}
      removal={t.remove}
      testers={testers}
    >
      <Fields of={draft} names={usual} />
      <SettingField of={draft} name="local_logins" />
      <MoreFields of={draft} besides={[...usual, "local_logins"]} />
    </Editor>
  )
}

const Addresses = () => (
  <Card title={t.addresses}>
    {t.uris.map(([label, path]) => (
      <div key={label} class="inset" role="group" aria-label={label}>
        <p class="quiet small">{label}</p>
        <Command text={new URL(path, location.href).href} />
      </div>
    ))}
  </Card>
)

const TestLogin = ({ of }: { readonly of: OpenDraft }) => (
  <Tester<SsoDryRun> words={t.test} path="trials/sso" of={of} more={{ redirect_uri: redirectUri }}>
    {({ claims = {}, login, steps }, replace) => (
      <>
        <Steps of={steps} />
        {login && <LoginLink of={of} {...login} onResult={replace} />}
        {Object.entries(claims).map(([source, values]) => (
          <div key={source} class="inset" role="group" aria-label={t.sources.get(source)}>
            <p class="quiet small">{t.sources.get(source)}</p>
            <Code class="claims" of={JSON.stringify(values, null, 2)} most={50_000} lines />
          </div>
        ))}
      </>
    )}
  </Tester>
)

interface LinkProps {
  readonly of: OpenDraft
  readonly url: string
  readonly verifier: string
  readonly onResult: (result: SsoDryRun) => void
}

const LoginLink = ({ of, onResult, url, verifier }: LinkProps) => {
  const change = changeOf(useBasis(), [of])
  useLayoutEffect(() => {
    const channel = new BroadcastChannel("emqttd-sso-test")
    channel.addEventListener("message", ({ data: response }) => {
      send<SsoDryRun>("POST", "trials/sso", { ...change, redirect_uri: redirectUri, verifier, response })
        .then(
          onResult,
          (thrown) => onResult({ ok: false, steps: [{ step: "login", ok: false, text: messageOf(thrown) }] })
        )
    })
    return () => channel.close()
  }, [JSON.stringify(change), verifier])
  return (
    <p class="inset">
      {/* oxlint-disable-next-line react/forbid-dom-props -- the broker accepts only an HTTP or HTTPS endpoint */}
      <a href={url} target="_blank" rel="noreferrer">{t.logIn}</a>
    </p>
  )
}
