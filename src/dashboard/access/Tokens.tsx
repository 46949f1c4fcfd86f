// The issuers whose tokens let clients in, the form for one of them, and the test of a pasted token.
import { useState } from "preact/hooks"
import type { TokenDryRun } from "../../manage/trials/api.ts"
import { nameFor } from "../format/names.ts"
import { type OpenDraft, useBasis, useDraft, WithBasis } from "../forms/basis.tsx"
import { type Change, changeOf, linesOf, namesOf } from "../forms/draft.ts"
import { Editor } from "../forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../forms/Fields.tsx"
import { AddButton, FormLink, type FormProps, ListOrForm } from "../forms/ListOrForm.tsx"
import { mayChange, send } from "../state/api.ts"
import { route } from "../state/route.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Field, type Fields as Entered, Form } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Table } from "../widgets/Table.tsx"
import { Paragraph, Text, Time } from "../widgets/Text.tsx"

const t = {
  title: "Tokens",
  add: "Add an issuer",
  none: "With an issuer, clients log in with tokens (JWT) instead of passwords.",
  issuer: "Issuer",
  audience: "Audience",
  any: "any",
  noAudience: "only tokens without one",
  new: "New issuer of tokens",
  one: (name: string) => `Issuer ${name}`,
  remove: { verb: "Remove", title: "Remove this issuer?", effect: "Its clients are disconnected." },
  test: "Test a token",
  testVerb: "Test the token",
  token: "Token",
  accepted: "Accepted",
  refused: "Refused",
  noUser: "no user name",
  superuser: "superuser",
  expires: "Expires",
  claims: "Claims"
}

const manual = "docs/reference/authentication.md#jwt"
const common = "auth_jwt"

export const Tokens = () => (
  <WithBasis>
    <Issuers />
  </WithBasis>
)

const Issuers = () => {
  const basis = useBasis()
  const hasCommon = basis.inForce.some(({ key, origin }) =>
    origin !== "default" && /^auth_jwt\.(?:issuer|secret|secret_file|public_key_file|jwks_file|jwks_url)$/.test(key)
  )
  const rows = [
    ...hasCommon ? [{ name: common, path: common }] : [],
    ...namesOf(basis, "jwt_issuers").map((name) => ({ name, path: `jwt_issuers.${name}` }))
  ]
  const listed = (key: string) => [basis.inForce.find((one) => one.key === key)?.value ?? []].flat().join(", ")
  return (
    <>
      <Card
        title={t.title}
        count={rows.length}
        tools={<AddButton isMinor verb={t.add} parameters={{ issuer: "named" }} />}
      >
        <Table
          stacks
          rows={rows}
          keyOf={(row) => row.path}
          empty={t.none}
          columns={[
            {
              title: texts.columns.name,
              cell: ({ name, path }) => (
                <FormLink name={name} parameters={{ issuer: path === common ? common : "named" }} />
              )
            },
            { title: t.issuer, cell: ({ path }) => <Text of={listed(`${path}.issuer`) || t.any} /> },
            { title: t.audience, cell: ({ path }) => <Text of={listed(`${path}.audience`) || t.noAudience} /> }
          ]}
        />
      </Card>
      {mayChange() && rows.length > 0 && <TokenTest />}
    </>
  )
}

/** Shows the form that the address names. */
export const IssuerPage = () =>
  route.value.parameters.get("issuer") === common
    ? (
      <WithBasis>
        <CommonForm />
      </WithBasis>
    )
    : (
      <ListOrForm kind="jwt_issuers" form={NamedForm}>
        <Tokens />
      </ListOrForm>
    )

const CommonForm = () => <IssuerForm title={t.one(common)} issuer={useDraft(common, "")} />

const NamedForm = ({ name }: FormProps) => {
  const issuer = useDraft("jwt_issuers", name, (entered) => ({
    name: nameFor(/[^/]+(?=\/*$)/.exec(linesOf(String(entered["issuer"] ?? ""))[0] ?? "")?.[0] ?? "provider"),
    entries: { require_acl: "true", id_tokens: "refuse" }
  }))
  return <IssuerForm title={name === undefined ? t.new : t.one(name)} issuer={issuer} />
}

const usual = ["issuer", "audience", "claim_user_name", "claim_acl", "require_acl", "id_tokens"]
const examples = { audience: "mqtt" }

const IssuerForm = ({ issuer, title }: { readonly title: string; readonly issuer: OpenDraft }) => {
  const basis = useBasis()
  const chain = useDraft("authentication", "")
  const present = basis.inForce.find(({ key }) => key === "authentication.links")?.value
  const links = [present ?? []].flat().map(String)
  // An issuer has no effect without its authenticator. That comes first, because it passes on all other passwords.
  const isMissing = issuer.isNew && !links.includes("jwt")
  const proposed = isMissing ? { ...chain, entries: { links: ["jwt", ...links].join("\n"), ...chain.entries } } : chain
  return (
    <Editor
      manual={manual}
      title={title}
      drafts={[issuer, proposed]}
      {...issuer.table.named && { removal: t.remove }}
      testers={<TokenTest change={changeOf(basis, [issuer, proposed])} />}
    >
      <Fields of={issuer} names={usual} examples={examples} />
      <NameField of={issuer} />
      {isMissing && <Fields of={proposed} names={["links"]} />}
      <MoreFields of={issuer} besides={usual} />
    </Editor>
  )
}

/** With `change`, the test uses the entries of the form. */
const TokenTest = ({ change }: { readonly change?: Change }) => {
  const asked = JSON.stringify(change)
  const [last, setLast] = useState<{ readonly asked: string; readonly response: TokenDryRun }>()
  const run = async (field: Entered) => {
    setLast(undefined)
    const body = { ...change, token: field("token").trim(), topic: field("topic") || undefined }
    setLast({ asked, response: await send<TokenDryRun>("POST", "trials/token", body) })
  }
  return (
    <Card title={t.test} command={ctl("token", "test")}>
      <div onInput={() => setLast(undefined)}>
        <Form manual={manual} verb={t.testVerb} run={run}>
          <Field label={t.token} name="token" type="lines" required wide />
          <Field label={texts.columns.topic} name="topic" placeholder="#" />
        </Form>
      </div>
      <div role="status">{last && last.asked === asked && <TokenResult of={last.response} />}</div>
    </Card>
  )
}

const TokenResult = ({ of: { claims, login, reason, warnings } }: { readonly of: TokenDryRun }) => (
  <div class="inset token-result">
    <p>
      <Badge tone={login ? "good" : "bad"}>{login ? t.accepted : t.refused}</Badge>{" "}
      <Text of={reason ?? login?.user_name ?? t.noUser} most={1_000} />
      {login?.superuser && `, ${t.superuser}`}
    </p>
    {warnings.map((warning) => <Paragraph key={warning} class="note warn" of={warning} most={1_000} />)}
    {login?.expires_at && (
      <p class="quiet">
        {t.expires} <Time at={login.expires_at} />
      </p>
    )}
    {login?.rules.map((rule, at) => <Paragraph key={at} of={rule} most={1_000} />)}
    {login?.decisions.map(({ action, allowed, by, topic }) => (
      <p key={action}>
        <Badge tone={allowed ? "good" : "bad"}>{allowed ? texts.accessTest.allowed : texts.accessTest.denied}</Badge>
        {" "}
        <Text of={`${action} ${topic} ${texts.accessTest.by(by)}`} most={1_000} />
      </p>
    ))}
    {claims && (
      <details>
        <summary>{t.claims}</summary>
        {Object.entries(claims).map(([name, value]) => (
          <Paragraph key={name} class="small" of={`${name} = ${JSON.stringify(value)}`} most={1_000} />
        ))}
      </details>
    )}
  </div>
)
