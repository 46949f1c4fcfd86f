// The form for a message rule. It shows the results for recent messages while the user types, makes a new sink in the
// same change, and proposes the table and the template for a database.
import type { ComponentChildren } from "preact"
import { useLayoutEffect, useRef, useState } from "preact/hooks"
import { nameFor } from "../../../dashboard/format/names.ts"
import { type OpenDraft, useBasis, useDraft } from "../../../dashboard/forms/basis.tsx"
import type { ControlProps } from "../../../dashboard/forms/ControlProps.ts"
import { changeOf, namesOf } from "../../../dashboard/forms/draft.ts"
import { Editor } from "../../../dashboard/forms/Editor.tsx"
import { FieldRow, Fields, MoreFields, NameField, SettingField } from "../../../dashboard/forms/Fields.tsx"
import type { FormProps } from "../../../dashboard/forms/ListOrForm.tsx"
import { type DryRun, useDryRun } from "../../../dashboard/forms/useDryRun.ts"
import { inPath, mayChange, messageOf } from "../../../dashboard/state/api.ts"
import { change, useLive } from "../../../dashboard/state/live.ts"
import { route } from "../../../dashboard/state/route.ts"
import { Command } from "../../../dashboard/widgets/Copy.tsx"
import { plainText } from "../../../dashboard/widgets/Form.tsx"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { Sql, SqlInput } from "../../../dashboard/widgets/Sql.tsx"
import type { ListedMessageRule } from "../api.ts"
import type { ProposedTable, RuleDryRun, RuleRemark } from "../dryRun/api.ts"
import { type Example, remarkText, Results, Warnings } from "./Results.tsx"
import { RuleState } from "./RuleState.tsx"
import { SinkFields, sinkForms, SinkTest, useSink } from "./SinkForm.tsx"
import { ruleTexts as t } from "./texts.ts"

/** These values of the choice "Write results to" cannot be the name of a sink. */
const [newSink, anotherTopic] = ["(new)", "(topic)"]
/** The choice has this before the name of a channel. */
const ofChannel = "(channel)"
const forTopic = ["publish_topic", "publish_qos", "publish_retain"]
const repeatMillis = 2_000

/** The payloads of Sparkplug B are binary, so the first SQL for them has one result for each metric. */
const sqlFor = (filter: string, fields = "topic, payload, clientid, timestamp"): string => {
  const selection = filter.startsWith("spBv1.0/")
    ? "FOREACH spb_metrics(payload) AS metric\nDO topic, metric.name AS name, metric.value AS value, timestamp"
    : `SELECT ${fields}`
  return `${selection}\nFROM "${filter.replaceAll(`"`, `""`)}"`
}

const sqlControl = ({ enter, entry, ties }: ControlProps) => (
  <SqlInput value={String(entry)} ties={ties} enter={enter} />
)

const textControl = ({ enter, entry, ties }: ControlProps) => (
  <textarea
    {...ties}
    {...plainText}
    rows={2}
    value={String(entry)}
    onInput={(event) => enter(event.currentTarget.value)}
  />
)

/** An INSERT is no body for a web service. So each syntax has its own template, which returns with its kind of sink. */
const useTemplateOfSyntax = (rule: OpenDraft, syntax: string): void => {
  const { current: kept } = useRef({ syntax, templates: new Map<string, string>() })
  useLayoutEffect(() => {
    if (syntax === kept.syntax) return
    const template = rule.text("template")
    kept.templates.set(kept.syntax, template)
    kept.syntax = syntax
    const next = kept.templates.get(syntax) ?? ""
    if (next !== template) rule.enter({ template: next })
  }, [syntax])
}

export const RuleForm = ({ name }: FormProps) => {
  const basis = useBasis()
  const [sinks, channels] = [namesOf(basis, "sinks"), namesOf(basis, "channels")]
  const filter = route.value.parameters.get("filter") ?? "sensors/#"
  const typed = useDraft("message_rules", name, () => ({ name: nameFor(filter), entries: { sql: sqlFor(filter) } }))
  const stored = typed.text("notify") === "" ? typed.text("sink") || anotherTopic : ofChannel + typed.text("notify")
  const [target, setTarget] = useState(typed.isNew ? sinks[0] ?? newSink : stored)
  const notify = target.startsWith(ofChannel) ? target.slice(ofChannel.length) : ""
  const [fresh, present] = [useSink(undefined), useSink(target)]
  const sink = target === newSink ? fresh : target === anotherTopic || notify !== "" ? undefined : present
  const type = sink?.text("type")
  const isDatabase = sinkForms()[type ?? ""]?.hasTables === true
  useTemplateOfSyntax(typed, isDatabase ? "sql" : sinkForms()[type ?? ""]?.hasOwnSyntax ? type ?? "" : "text")

  const [example, setExample] = useState<Example>()
  const [wantsTable, setWantsTable] = useState(typed.isNew)
  const proposesTable = isDatabase && wantsTable && mayChange()
  const [typedTable, setTable] = useState<string>()
  const table = typedTable ?? typed.name.toLowerCase().replaceAll("-", "_")
  // The SQL of a new message rule follows the type of its sink until the user changes it.
  const isFirstSql = typed.isNew && !typed.isEntered("sql")
  const sql = isFirstSql ? sqlFor(filter, sinkForms()[type ?? ""]?.selection) : typed.text("sql")
  const tried = { sql, messages: example ? [example] : [] }
  const [splits, setSplits] = useState(true)
  const latest = useDryRun<ProposedTable>(
    "POST",
    "trials/table",
    proposesTable ? { ...tried, type, table, split_payload: splits } : undefined,
    repeatMillis
  )
  // Later messages may have other fields, but the template has to fit the table that was created.
  const subject = JSON.stringify([tried.sql, target, sink?.text("url"), table, splits])
  const [created, setCreated] = useState<{ subject: string; value: ProposedTable }>()
  const isCreated = created?.subject === subject
  const proposal: DryRun<ProposedTable> = isCreated ? { value: created.value, isStale: false } : latest

  // The template of a new message rule follows the proposal until the user changes it.
  const template = typed.isNew && isDatabase ? proposal.value?.template : undefined
  // The form hides the topic for other targets, so the user could not empty it.
  const dropsTopic = target !== anotherTopic && (target !== stored || typed.isEntered("publish_topic"))
  const entries = {
    ...template === undefined ? {} : { template },
    ...typed.entries,
    ...isFirstSql ? { sql } : {},
    sink: sink?.name ?? "",
    notify,
    ...dropsTopic ? { publish_topic: "" } : {}
  }
  const rule: OpenDraft = { ...typed, entries }
  const isProposing = proposesTable && typed.entries["template"] === undefined
  const isProposed = typed.entries["template"] === undefined && template !== undefined
  const templateText = isProposed ? template : typed.text("template")
  const dryRun = useDryRun<RuleDryRun>(
    "POST",
    "trials/rule",
    mayChange() ? { ...tried, template: templateText } : undefined,
    repeatMillis
  )
  const errorsAt = (key: RuleRemark["key"]) =>
    dryRun.value?.faults.filter((one) => one.key === key).map(remarkText) ?? []
  const hasError = proposal.error !== undefined || Boolean(dryRun.value?.faults.length)
  const templateWarnings = isProposed ? [] : dryRun.value?.warnings.filter(({ key }) => key === "template")

  const testers = (
    <>
      <Results dryRun={dryRun} onExample={setExample} />
      {sink && <SinkTest of={sink} template={templateText} hasError={hasError} />}
    </>
  )
  const sinkControl = ({ ties }: ControlProps) => (
    <select
      {...ties}
      value={target}
      onChange={(event) => setTarget(event.currentTarget.value)}
    >
      {sinks.map((one) => <option key={one} value={one}>{t.targets.sink(one)}</option>)}
      <option value={newSink}>{t.targets.newSink}</option>
      {channels.map((one) => <option key={ofChannel + one} value={ofChannel + one}>{t.targets.channel(one)}</option>)}
      <option value={anotherTopic}>{t.targets.topic}</option>
    </select>
  )
  const usual = [...target === anotherTopic ? forTopic : [], ...typed.isNew ? [] : ["enabled"]]
  return (
    <Editor
      manual="docs/reference/sql.md"
      title={name === undefined ? t.new : t.one(name)}
      drafts={sink === fresh ? [rule, fresh] : [rule]}
      removal={t.remove}
      testers={testers}
      isWaiting={typed.isNew && (proposal.isStale || (isProposing && !proposal.value))}
    >
      {name !== undefined && <PresentState name={name} />}
      <NameField of={rule} />
      <SettingField of={rule} name="sql" control={sqlControl} errors={errorsAt("sql")} />
      <SettingField of={rule} name="sink" label={t.target} control={sinkControl} explanation={[]} />
      {sink === fresh && (
        <div class="nested">
          <SinkFields of={fresh} />
        </div>
      )}
      {isDatabase && !wantsTable && mayChange() && (
        <FieldRow label={t.table}>
          {({ id }) => (
            <button
              id={id}
              type="button"
              aria-label={t.propose}
              onClick={() => setWantsTable(true)}
            >
              {t.propose}
            </button>
          )}
        </FieldRow>
      )}
      {proposesTable && sink && (
        <TableField
          name={table}
          rename={setTable}
          proposal={errorsAt("sql").length > 0 ? { isStale: false } : proposal}
          template={templateText}
          adopt={(template) => typed.enter({ template })}
        >
          <label class="row">
            <input type="checkbox" checked={splits} onChange={() => setSplits(!splits)} />
            {t.splits}
          </label>
          {isCreated ? <p class="note good" role="status">{t.created(table)}</p> : (
            <CreateTable
              key={subject}
              sink={sink}
              table={table}
              proposal={proposal}
              onCreated={(value) => setCreated({ subject, value })}
            />
          )}
        </TableField>
      )}
      <SettingField
        of={rule}
        name="template"
        control={isDatabase ? sqlControl : textControl}
        errors={errorsAt("template")}
      />
      <div class="inset-notes">
        <Warnings of={templateWarnings} />
      </div>
      <Fields of={rule} names={usual} />
      <MoreFields of={rule} besides={["sql", "sink", "notify", "template", ...forTopic, ...usual]} />
    </Editor>
  )
}

const PresentState = ({ name }: { readonly name: string }) => {
  const { value } = useLive<ListedMessageRule>(`message-rules/${inPath(name)}`)
  return <div class="inset">{value && <RuleState of={value} />}</div>
}

interface TableProps {
  readonly name: string
  readonly rename: (name: string) => void
  readonly proposal: DryRun<ProposedTable>
  readonly template: string
  readonly adopt: (template: string) => void
  readonly children: ComponentChildren
}

const TableField = ({ adopt, children, name, proposal: { error, value }, rename, template }: TableProps) => {
  const guessed = value?.columns.filter((column) => column.guessed).map((column) => column.name) ?? []
  const help = value && (
    <>
      <p>{t.tableHint} {guessed.length > 0 && t.guessed(guessed)}</p>
      <Command text={value.create_table}>
        <Sql of={value.create_table} />
      </Command>
      {children}
      {template !== value.template && (
        <p>
          <button type="button" class="link" onClick={() => adopt(value.template)}>{t.useTemplate}</button>
        </p>
      )}
    </>
  )
  return (
    <FieldRow label={t.table} errors={error === undefined ? [] : [messageOf(error)]} help={help}>
      {(ties) => <input {...ties} {...plainText} value={name} onInput={(event) => rename(event.currentTarget.value)} />}
    </FieldRow>
  )
}

interface CreateProps {
  readonly sink: OpenDraft
  readonly table: string
  readonly proposal: DryRun<ProposedTable>
  readonly onCreated: (proposal: ProposedTable) => void
}

const CreateTable = ({ onCreated, proposal: { isStale, value }, sink, table }: CreateProps) => {
  const basis = useBasis()
  const [{ error, isBusy }, setState] = useState<{ error?: string; isBusy?: true }>({})
  const create = async (shown: ProposedTable) => {
    setState({ isBusy: true })
    try {
      const columns = shown.columns.map(({ name, type }) => ({ name, type }))
      await change("POST", "trials/create-table", { name: sink.name, ...changeOf(basis, [sink]), table, columns })
      onCreated(shown)
    } catch (thrown) {
      setState({ error: messageOf(thrown) })
    }
  }
  return !basis.isWritable ? null : (
    <>
      <p>
        <button
          type="button"
          disabled={isStale}
          aria-disabled={isBusy}
          onClick={() => isBusy || (value && create(value))}
        >
          {t.create}
        </button>
      </p>
      <Alert of={error} />
    </>
  )
}
