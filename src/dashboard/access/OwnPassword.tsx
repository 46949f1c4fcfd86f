// The button with which an account of any role changes its own password.
import { login, logInWithPassword, request } from "../state/api.ts"
import { question } from "../widgets/Dialog.tsx"
import { Field, type Fields } from "../widgets/Form.tsx"
import { accountTexts } from "./accountTexts.ts"

const manual = "docs/start/secure.md#add-a-dashboard-account"

const t = accountTexts.own

export const OwnPassword = () => {
  const name = /^account (.+)/.exec(login.value?.name ?? "")?.[1]
  if (name === undefined) return null
  const run = async (field: Fields) => {
    const password = field("password")
    if (password !== field("repeated")) throw new Error(t.differ)
    await request("PUT", "api/v1/accounts/password", { body: { present_password: field("present"), password } })
    // The change has also ended the login of this browser.
    await logInWithPassword(name, password)
  }
  const children = (
    <>
      <Field label={t.present} name="present" type="password" autocomplete="current-password" required wide />
      <Field label={t.next} name="password" type="password" autocomplete="new-password" required wide />
      <Field label={t.repeated} name="repeated" type="password" autocomplete="new-password" required wide />
    </>
  )
  return (
    <button
      class="plain"
      onClick={() => question.set({ words: t, manual, subject: name, run, children })}
    >
      {t.open}
    </button>
  )
}
