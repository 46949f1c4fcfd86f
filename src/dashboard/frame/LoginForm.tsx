// Logs in through another site, with an account or with an API key. It does not reveal whether the broker has accounts.
import { useLayoutEffect, useState } from "preact/hooks"
import { externalLogins } from "../slots.ts"
import { loadLogin, logInWithKey, logInWithPassword, proxyRefusal, request } from "../state/api.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { Field, Form } from "../widgets/Form.tsx"
import { loginTexts as t } from "./texts.ts"

const manual = "docs/guides/dashboard.md#open-the-dashboard-and-log-in"

export const LoginForm = () => {
  const [methods, setMethods] = useState<Readonly<Record<string, boolean>>>()
  const refusal = useShared(proxyRefusal)
  const [wantsLocal, setWantsLocal] = useState(false)
  useLayoutEffect(() => {
    void request("GET", "dashboard/methods").then((response) => response.json())
      .catch(() => ({ local: true })).then(setMethods)
    // A link that was opened in another tab logs this tab in too.
    addEventListener("focus", loadLogin)
    return () => removeEventListener("focus", loadLogin)
  }, [])
  if (methods === undefined) return null
  const { local } = methods
  const external = externalLogins.fills.filter(({ name }) => methods[name])
  return (
    <main class="login card">
      <h1 class="brand">emqttd</h1>
      {refusal !== "" && <p class="bad" role="alert">{refusal}</p>}
      {external.map(({ name, View }) => <View key={name} />)}
      {local &&
        (external.length > 0 && !wantsLocal
          ? <button onClick={() => setWantsLocal(true)}>{t.useLocal}</button>
          : <LocalLogin />)}
      {!local && (
        <>
          <p>{t.onlyLink}</p>
          <Command text="emqttd ctl dashboard" />
        </>
      )}
    </main>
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
