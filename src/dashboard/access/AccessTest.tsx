// Asks the broker whether a client may publish or subscribe, and shows the access rule that decides.
import { useState } from "preact/hooks"
import type { AccessAnswer } from "../../manage/accessRules/api.ts"
import { ask, withQuery } from "../state/api.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Field, type Fields, Form } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Text } from "../widgets/Text.tsx"

const t = texts.accessTest
const c = texts.columns
const names = ["user_name", "action", "topic", "client_id", "address", "listener"]

export const AccessTest = () => {
  const [answer, setAnswer] = useState<AccessAnswer>()
  const run = async (field: Fields) => {
    setAnswer(undefined)
    const query = Object.fromEntries(names.map((name) => [name, field(name) || undefined]))
    setAnswer(await ask<AccessAnswer>(withQuery("rules/test", query)))
  }
  return (
    <Card title={t.title}>
      <div onInput={() => setAnswer(undefined)}>
        <Form verb={t.check} run={run}>
          <Field label={c.user} name="user_name" placeholder={texts.testClient.anonymous} />
          <Field label={c.action} name="action" options={["publish", "subscribe"]} />
          <Field label={c.topic} name="topic" required />
          <Field label={c.client} name="client_id" placeholder="client" />
          <Field label={c.address} name="address" placeholder="127.0.0.1" />
          <Field label={c.listener} name="listener" placeholder="tcp" />
          <p class="hint" role="status">
            {answer && (
              <>
                <Badge tone={answer.allowed ? "good" : "bad"}>{answer.allowed ? t.allowed : t.denied}</Badge>{" "}
                <Text of={t.by(answer.by)} />
              </>
            )}
          </p>
        </Form>
      </div>
    </Card>
  )
}
