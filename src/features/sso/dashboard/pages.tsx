// Adds single sign-on to the login form, and its settings to the page Access.
import { useLayoutEffect } from "preact/hooks"
import { accessForms, externalLogins } from "../../../dashboard/slots.ts"
import { messageOf } from "../../../dashboard/state/api.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { onDemand } from "../../../dashboard/widgets/onDemand.tsx"
import { ssoLoginTexts as t } from "./loginTexts.ts"
import { beginSso, finishSso, ssoError } from "./ssoLogin.ts"

const begin = (asksAgain: boolean) => beginSso(asksAgain).catch((error) => ssoError.set(messageOf(error)))

const SsoLogin = () => {
  const error = useShared(ssoError)
  useLayoutEffect(() => () => ssoError.set(undefined), [])
  return (
    <>
      <button class="primary" onClick={() => begin(false)}>{t.logIn}</button>
      <Alert of={error} />
      {error !== undefined && <button onClick={() => begin(true)}>{t.otherAccount}</button>}
    </>
  )
}

externalLogins.add({ name: "sso", View: SsoLogin, finish: finishSso })
accessForms.add({ name: "sso", title: t.title, View: onDemand(async () => (await import("./SsoForm.tsx")).SsoForm) })
