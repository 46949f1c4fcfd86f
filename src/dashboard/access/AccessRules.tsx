// The access rules in the store of the broker, in the order in which it asks them.
import { claimsOfPairs, pairsOfClaims } from "../../access/rules/claimPairs.ts"
import { tryOr } from "../../base/std/errors.ts"
import { InputError } from "../../base/std/InputError.ts"
import type { KeptRule, RuleChange, RuleChanged, RulesPage } from "../../manage/accessRules/api.ts"
import { shortened, withMarks } from "../format/names.ts"
import { mayChange, withQuery } from "../state/api.ts"
import { isInUse } from "../state/inUse.ts"
import { useLive } from "../state/live.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action, question } from "../widgets/Dialog.tsx"
import { Check, Field, type Fields } from "../widgets/Form.tsx"
import { Badge, showError, tell } from "../widgets/notices.tsx"
import { Pager, Table, usePages } from "../widgets/Table.tsx"
import { Text } from "../widgets/Text.tsx"
import { type ChangeRequest, changeWithPreview } from "../widgets/withPreview.tsx"
import { InactiveNote, offerActivation } from "./Activation.tsx"
import { ClaimsField } from "./ClaimsField.tsx"

const t = texts.accessRules
const manual = "docs/guides/access-rules.md"
const c = texts.columns

/** A value with a comma would look like a list, so it stands in quotes. */
const listed = (value: unknown): string =>
  [value].flat().map((one) => typeof one === "string" && !one.includes(",") ? one : JSON.stringify(one)).join(", ")

const valueOfLine = (line: string): string => {
  if (!line.includes(",")) return line
  const quoted: unknown = tryOr(() => JSON.parse(line), undefined)
  if (typeof quoted !== "string") throw new Error(t.hasComma(line))
  return quoted
}

const sentenceOf = ({ rule: { action = "pubsub", topics = t.allTopics, ...who } }: KeptRule): string =>
  [
    `${listed(action)} ${listed(topics)}`,
    ...Object.entries(who).filter(([key]) => key !== "effect").map(([key, value]) =>
      `${key} ${listed(key === "claims" ? pairsOfClaims(value) : value)}`
    )
  ].join(
    " · "
  )

const subjectOf = (row: KeptRule): string => `${listed(row.rule["effect"])} ${sentenceOf(row)}`

type RuleTable = KeptRule["rule"]

/** The last change that was made on this page, and the request that reverses it. */
const lastChange = new Shared<{ readonly text: string; readonly undo: ChangeRequest } | undefined>(undefined)

/** `expected` keeps a page that is out of date from changing another rule. */
const patchOf = ({ number, rule: expected }: KeptRule, wanted: RuleChange): ChangeRequest => ({
  method: "PATCH",
  path: `rules/${number}`,
  body: { ...wanted, expected }
})

const changeRule = (row: KeptRule, wanted: RuleChange): Promise<void> => {
  const next = async (response: Response) => {
    const { number, was_before }: RuleChanged = await response.json()
    const { rule = row.rule } = wanted
    lastChange.set(
      rule === null
        ? {
          text: t.removed(number),
          undo: { method: "POST", path: "rules", body: { rule: row.rule, before: was_before ?? undefined } }
        }
        : {
          text: number === row.number ? t.moved(number) : t.edited(row.number, number),
          undo: patchOf({ number, rule }, { rule: row.rule, ...wanted.before !== undefined && { before: was_before } })
        }
    )
  }
  return changeWithPreview({ ...patchOf(row, wanted), next }, { subject: subjectOf(row) })
}

const Undo = () => {
  const last = useShared(lastChange)
  // A second click must not add the rule twice.
  const undo = () => {
    if (last === undefined) return
    lastChange.set(undefined)
    let isDone = false
    const next = () => {
      isDone = true
      if (lastChange.value === last) lastChange.set(undefined)
      tell(texts.page.done)
    }
    void changeWithPreview({ ...last.undo, next }, { isQuiet: true }).catch(showError)
      .then(() => isDone || lastChange.set(lastChange.value ?? last))
  }
  return last === undefined ? null : (
    <p class="note rule-undo" role="status">
      {last.text} <button onClick={undo}>{t.undo}</button>
    </p>
  )
}

const valuesOf = (value: unknown): ReadonlyArray<unknown> => value === undefined ? [] : [value].flat()
const linesOf = (value: unknown): string => valuesOf(value).map(listed).join("\n")

/** Keeps the parts of the rule that the form does not show, such as a QoS or a topic with `eq`. */
const ruleOf = (field: Fields, former: RuleTable = {}): RuleTable => {
  const rule: Record<string, unknown> = { ...former }
  for (const key of ["effect", "action", "topics", "user", "client", "address", "tenant"]) {
    const lines = field(key).split(/\r?\n/).filter((line) => line !== "")
    const isDefault = key === "action" && former["effect"] !== undefined && former[key] === undefined
    if (lines.join("\n") === (isDefault ? "pubsub" : linesOf(former[key]))) continue
    const values = lines.map((line) => valuesOf(former[key]).find((one) => listed(one) === line) ?? valueOfLine(line))
    rule[key] = values.length > 1 || (key === "topics" && values.length > 0) ? values : values[0]
  }
  rule["binding"] = field("binding") !== "" || undefined
  const pairs = field("claims").split(/\r?\n/).filter((line) => line.trim() !== "")
  if (pairs.join("\n") !== pairsOfClaims(former["claims"]).join("\n")) {
    const claims = pairs.length === 0 ? undefined : claimsOfPairs(pairs)
    if (claims instanceof InputError) throw new Error(claims.reason)
    rule["claims"] = claims
  }
  return JSON.parse(JSON.stringify(rule))
}

/** The keys begin with "#", because an object would sort numbers. */
const positionsOf = (others: ReadonlyArray<KeptRule>, isNew: boolean): Record<string, string> => ({
  ...isNew ? { "": t.last } : { "": t.stays, end: t.last },
  ...Object.fromEntries(
    others.map((row) => [`#${row.number}`, t.before(row.number, shortened(withMarks(subjectOf(row)), 80))])
  )
})

const beforeOf = (field: Fields) =>
  field("before") === "" ? {} : { before: field("before") === "end" ? null : Number(field("before").slice(1)) }

const add = (field: Fields) => {
  const rule = ruleOf(field)
  const next = async (response: Response) => {
    const { number } = await response.json()
    lastChange.set({ text: t.added(number), undo: patchOf({ number, rule }, { rule: null }) })
    await offerActivation("rules")
  }
  return changeWithPreview({ method: "POST", path: "rules", body: { rule, ...beforeOf(field) }, next }, {
    subject: subjectOf({ number: 0, rule })
  })
}

const RuleFields = ({ others, rule }: { readonly others: ReadonlyArray<KeptRule>; readonly rule?: RuleTable }) => {
  const of = (name: string) => {
    const defaultValue = linesOf(rule?.[name])
    return { name, defaultValue, ...name !== "effect" && name !== "action" && { type: "lines" as const } }
  }
  const isForAllTopics = rule !== undefined && rule["topics"] === undefined
  return (
    <>
      <Field label={t.effect} {...of("effect")} options={["allow", "deny"]} />
      <Field label={c.action} {...of("action")} options={t.actions} />
      <Field
        label={c.filter}
        {...of("topics")}
        placeholder={isForAllTopics ? t.allTopics : "home/%u/#"}
        required={!isForAllTopics}
        wide
      />
      <Field label={c.user} {...of("user")} placeholder={t.any} />
      <Field label={c.client} {...of("client")} placeholder={t.any} />
      <Field label={c.address} {...of("address")} placeholder={t.any} />
      {(isInUse("tenants") || rule?.["tenant"] !== undefined) && (
        <>
          <Field label={texts.tenant.label} {...of("tenant")} placeholder={t.any} />
          <Check label={t.binding} name="binding" defaultChecked={rule?.["binding"] === true} />
        </>
      )}
      <ClaimsField pairs={pairsOfClaims(rule?.["claims"])} />
      <Field label={t.position} name="before" options={positionsOf(others, rule === undefined)} wide />
    </>
  )
}

interface RowProps {
  readonly row: KeptRule
  readonly rules: ReadonlyArray<KeptRule>
  /** The rules that it has to precede after a step up and a step down. Undefined if there is no such step. */
  readonly up: number | undefined
  readonly down: number | null | undefined
}

const RuleActions = ({ down, row, rules, up }: RowProps) => {
  const subject = subjectOf(row)
  const step = (label: string, sign: string, before: RowProps["down"]) => (
    <button
      aria-label={label}
      title={label}
      disabled={before === undefined}
      onClick={() => changeRule(row, { before }).catch(showError)}
    >
      {sign}
    </button>
  )
  const edit = () =>
    question.set({
      words: t.edit,
      manual,
      subject,
      run: (field) => changeRule(row, { rule: ruleOf(field, row.rule), ...beforeOf(field) }),
      children: <RuleFields rule={row.rule} others={rules.filter((one) => one !== row)} />
    })
  return (
    <div class="rule-actions">
      {step(t.up(row.number), "↑", up)}
      {step(t.down(row.number), "↓", down)}
      <button onClick={edit}>{t.editVerb}</button>
      <Action words={t.remove} subject={subject} isDangerous run={() => changeRule(row, { rule: null })} />
    </div>
  )
}

export const AccessRules = () => {
  const pages = usePages()
  const response = useLive<RulesPage>(withQuery("rules/page", { skip: pages.after }))
  const { rules, total } = response.value ?? {}
  const end = Number(pages.after ?? 0) + (rules?.length ?? 0)
  const adding = (
    <Action words={t.add} manual={manual} run={add}>
      <RuleFields others={rules ?? []} />
    </Action>
  )
  const actions = (row: KeptRule) => {
    const at = rules?.indexOf(row) ?? -1
    if (rules === undefined || at < 0) return null
    const isLastButOne = at + 2 === rules.length && end === total
    return (
      <RuleActions
        row={row}
        rules={rules}
        up={rules[at - 1]?.number}
        down={isLastButOne ? null : rules[at + 2]?.number}
      />
    )
  }
  return (
    <Card title={t.title} count={total} command={ctl("acl", "list")} tools={adding}>
      {Boolean(total) && <InactiveNote subject="rules" />}
      <Table
        response={response}
        rows={rules}
        keyOf={(row) => String(row.number)}
        empty={t.none}
        stacks
        columns={[
          { title: t.number, cell: (row) => t.numbered(row.number) },
          {
            title: t.rule,
            cell: (row) => (
              <>
                <Badge tone={row.rule["effect"] === "allow" ? "good" : "bad"}>{listed(row.rule["effect"])}</Badge>{" "}
                <Text of={sentenceOf(row)} />
                {row.covered_by && <p class="note warn rule-covered">{t.covered(row.covered_by)}</p>}
              </>
            )
          }
        ]}
        actions={mayChange() && actions}
      />
      {Boolean(total) && <footer>{t.order}</footer>}
      {mayChange() && <Undo />}
      <Pager pages={pages} next={end < (total ?? 0) ? String(end) : null} />
    </Card>
  )
}
