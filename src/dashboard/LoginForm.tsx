// The form that a browser shows until it is logged in.
import { logIn } from "./state/api.ts"
import { texts } from "./texts.ts"
import { Command } from "./widgets/Copy.tsx"
import { Field, Form } from "./widgets/Form.tsx"

const t = texts.login

export const LoginForm = () => (
  <main class="login card">
    <h1 class="brand">emqttd</h1>
    <p>{t.byLink}</p>
    <Command text="emqttd ctl dashboard" />
    <p>{t.byKey}</p>
    <Form verb={t.logIn} run={(field) => logIn(field("name"), field("secret"))}>
      <Field label={t.name} name="name" autocomplete="username" required wide />
      <Field label={t.secret} name="secret" type="password" autocomplete="current-password" required wide />
    </Form>
  </main>
)
