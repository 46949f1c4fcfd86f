// Logs in by single sign-on, with an account or with an API key. It does not reveal whether the broker has accounts.
import { useLayoutEffect, useState } from "preact/hooks"
import type { LoginMethods } from "../../manage/web/dashboard/login.ts"
import { beginSso, ssoError } from "../../features/sso/dashboard/ssoLogin.ts"
import { loadLogin, logInWithKey, logInWithPassword, messageOf, proxyRefusal, request } from "../state/api.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { Field, Form } from "../widgets/Form.tsx"
import { Alert } from "../widgets/notices.tsx"
import { loginTexts as t } from "./texts.ts"

const manual = "docs/guides/dashboard.md#open-the-dashboard-and-log-in"

export const LoginForm = () => {
  const [methods, setMethods] = useState<LoginMethods>()
  const refusal = useShared(proxyRefusal)
  const [wantsLocal, setWantsLocal] = useState(false)
  useLayoutEffect(() => {
    void request("GET", "dashboard/methods").then((response) => response.json())
      .catch(() => ({ sso: false, local: true })).then(setMethods)
    // A link that was opened in another tab logs this tab in too.
    addEventListener("focus", loadLogin)
    return () => {
      removeEventListener("focus", loadLogin)
      ssoError.set(undefined)
    }
  }, [])
  if (methods === undefined) return null
  const { local, sso } = methods
  return (
    <main class="login card">
      <h1 class="brand">emqttd</h1>
      {refusal !== "" && <p class="bad" role="alert">{refusal}</p>}
      {sso && <SsoLogin />}
      {local &&
        (sso && !wantsLocal ? <button onClick={() => setWantsLocal(true)}>{t.useLocal}</button> : <LocalLogin />)}
      {!local && (
        <>
          <p>{t.onlyLink}</p>
          <Command text="emqttd ctl dashboard" />
        </>
      )}
    </main>
  )
}

const begin = (asksAgain: boolean) => beginSso(asksAgain).catch((error) => ssoError.set(messageOf(error)))

const SsoLogin = () => {
  const error = useShared(ssoError)
  return (
    <>
      <button class="primary" onClick={() => begin(false)}>{t.sso}</button>
      <Alert of={error} />
      {error !== undefined && <button onClick={() => begin(true)}>{t.otherAccount}</button>}
    </>
  )
}

const LocalLogin = () => {
  const [usesKey, setUsesKey] = useState(false)
  const [logIn, name, secret] = usesKey
    ? [logInWithKey, texts.login.name, texts.login.secret]
    : [logInWithPassword, t.name, t.password]
  return (
    <>
      <Form key={name} manual={manual} verb={texts.login.logIn} run={(field) => logIn(field("name"), field("secret"))}>
        <Field label={name} name="name" autocomplete="username" required wide />
        <Field label={secret} name="secret" type="password" autocomplete="current-password" required wide />
      </Form>
      <button onClick={() => setUsesKey(!usesKey)}>{usesKey ? t.useAccount : t.useKey}</button>
      <p>{t.noAccount}</p>
      <p>{t.withShell}</p>
      <Command text="emqttd ctl accounts add NAME" />
      <Command text="emqttd ctl accounts password NAME" />
      <p>{t.byLink}</p>
      <Command text="emqttd ctl dashboard" />
    </>
  )
}
