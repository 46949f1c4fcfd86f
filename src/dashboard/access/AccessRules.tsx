// The access rules in the store of the broker, in the order in which it asks them.
import type { KeptRule, RulesPage } from "../../manage/accessRules/api.ts"
import { withQuery } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { Field, type Fields } from "../widgets/Form.tsx"
import { Badge } from "../widgets/notices.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { Text } from "../widgets/Text.tsx"
import { InactiveNote, offerActivation } from "./Activation.tsx"

const t = texts.accessRules
const c = texts.columns

const listed = (value: unknown): string =>
  [value].flat().map((one) => typeof one === "string" ? one : JSON.stringify(one)).join(", ")

const sentenceOf = ({ rule: { action = "pubsub", topics = t.allTopics, ...who } }: KeptRule): string =>
  [
    `${listed(action)} ${listed(topics)}`,
    ...Object.entries(who).filter(([key]) => key !== "effect").map(([key, value]) => `${key} ${listed(value)}`)
  ].join(
    " · "
  )

const add = (field: Fields) => {
  const given = ["effect", "action", "user", "client", "address"].filter((key) => field(key) !== "")
  return change("POST", "rules", {
    rule: { ...Object.fromEntries(given.map((key) => [key, field(key)])), topics: [field("filter")] },
    before: field("before") === "" ? undefined : Number(field("before"))
  }).then(() => offerActivation("rules"))
}

export const AccessRules = () => {
  const pages = usePages()
  const response = useLive<RulesPage>(withQuery("rules/page", { skip: pages.after }))
  const { rules, total } = response.value ?? {}
  const end = Number(pages.after ?? 0) + (rules?.length ?? 0)
  const adding = (
    <Action words={t.add} run={add}>
      <Field label={t.effect} name="effect" options={["allow", "deny"]} />
      <Field label={c.action} name="action" options={t.actions} />
      <Field label={c.filter} name="filter" placeholder="home/%u/#" required wide />
      <Field label={c.user} name="user" placeholder={t.any} />
      <Field label={c.client} name="client" placeholder={t.any} />
      <Field label={c.address} name="address" placeholder={t.any} />
      <Field label={t.before} name="before" type="number" placeholder={t.last} />
    </Action>
  )
  return (
    <Card title={t.title} count={total} command={ctl("acl", "list")} tools={adding}>
      {Boolean(total) && <InactiveNote subject="rules" />}
      <Table
        response={response}
        rows={rules}
        keyOf={(row) => String(row.number)}
        empty={t.none}
        columns={[
          { title: t.number, cell: (row) => row.number },
          {
            title: t.rule,
            cell: (row) => (
              <>
                <Badge tone={row.rule["effect"] === "allow" ? "good" : "bad"}>{listed(row.rule["effect"])}</Badge>{" "}
                <Text of={sentenceOf(row)} />
              </>
            )
          }
        ]}
        actions={(row) => (
          <Action
            words={t.remove}
            subject={`${listed(row.rule["effect"])} ${sentenceOf(row)}`}
            isDangerous
            run={() => change("DELETE", `rules/${row.number}`)}
          />
        )}
      />
      <Pager pages={pages} next={end < (total ?? 0) ? String(end) : null} />
    </Card>
  )
}
