// Shows users, access rules, their test, issuers of tokens, bans, accounts and API keys, each in a tab.
import { useEffect, useState } from "preact/hooks"
import { tokenOfPairs } from "../../access/rules/claimPairs.ts"
import { InputError } from "../../base/std/InputError.ts"
import type { AccessResult } from "../../manage/accessRules/api.ts"
import { accessForms } from "../slots.ts"
import { ask, isOpen, mayChange, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { go, route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { Field, type Fields, Form, Switch } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { onDemand } from "../widgets/onDemand.tsx"
import { TenantField } from "../widgets/Tenant.tsx"
import { Text } from "../widgets/Text.tsx"
import { Accounts } from "./Accounts.tsx"
import { Bans } from "./Bans.tsx"
import { ClaimsField } from "./ClaimsField.tsx"
import { Keys } from "./Keys.tsx"
import { Users } from "./Users.tsx"

const AccessRules = onDemand(async () => (await import("./AccessRules.tsx")).AccessRules)

const Tokens = onDemand(async () => (await import("./Tokens.tsx")).Tokens)
const IssuerPage = onDemand(async () => (await import("./Tokens.tsx")).IssuerPage)

export const Access = () => {
  const { parameters } = useShared(route)
  if (!isOpen("config")) return <Tabs />
  if (parameters.has("issuer")) return <IssuerPage />
  const form = accessForms.fills.find(({ name }) => name === parameters.get("form"))
  return form ? <form.View /> : <Tabs />
}

const Tabs = () => {
  const all = [
    ["users", Users, true],
    ["rules", AccessRules, isOpen("rules/page")],
    ["test", AccessTest, isOpen("rules/test")],
    ["tokens", Tokens, isOpen("config")],
    ["bans", Bans, isOpen("bans")],
    ["accounts", Accounts, mayChange()],
    ["keys", Keys, true]
  ] as const
  const tabs = all.filter(([, , isShown]) => isShown)
  const [chosen, View] = tabs.find(([name]) => name === route.value.parameters.get("tab")) ?? all[0]
  return (
    <>
      <Switch
        options={tabs.map(([name]) => [name, texts.accessTabs[name]])}
        chosen={chosen}
        choose={(tab) => go("access", undefined, { tab })}
      />
      <View />
    </>
  )
}

const t = texts.accessTest
const c = texts.columns
const names = ["user_name", "action", "topic", "client_id", "address", "listener", "tenant"]

/** Asks the broker whether a client may publish or subscribe, and shows the access rule that decides. */
const AccessTest = () => {
  const [response, setResponse] = useState<AccessResult & { readonly path: string }>()
  // The response follows each change of the access rules.
  const rules = useLive(withQuery("rules/page", {}))
  useEffect(() => {
    if (response === undefined) return
    const { path } = response
    const replace = (next: typeof response | undefined) => setResponse((shown) => shown?.path === path ? next : shown)
    ask<AccessResult>(path).then((result) => replace({ ...result, path }), () => replace(undefined))
  }, [rules])
  const run = async (field: Fields) => {
    setResponse(undefined)
    const query = Object.fromEntries(names.map((name) => [name, field(name) || undefined]))
    const pairs = field("claims").split(/\r?\n/).filter((line) => line.trim() !== "")
    const claims = pairs.length === 0 ? undefined : tokenOfPairs(pairs)
    if (claims instanceof InputError) throw new Error(claims.reason)
    const path = withQuery("rules/test", { ...query, claims: JSON.stringify(claims) })
    setResponse({ ...await ask<AccessResult>(path), path })
  }
  return (
    <Card title={t.title}>
      <div onInput={() => setResponse(undefined)}>
        <Form manual="docs/guides/access-rules.md" verb={t.check} run={run}>
          <Field label={c.user} name="user_name" placeholder={texts.testClient.anonymous} />
          <Field label={c.action} name="action" options={["publish", "subscribe"]} />
          <Field label={c.topic} name="topic" required />
          <Field label={c.client} name="client_id" placeholder="client" />
          <Field label={c.address} name="address" placeholder="127.0.0.1" />
          <Field label={c.listener} name="listener" placeholder="tcp" />
          <TenantField />
          <ClaimsField />
          <p class="hint" role="status">
            {response && (
              <>
                <Badge tone={response.allowed ? "good" : "bad"}>{response.allowed ? t.allowed : t.denied}</Badge>{" "}
                <Text of={t.by(response.by_text ?? response.by)} />
              </>
            )}
          </p>
        </Form>
      </div>
    </Card>
  )
}
