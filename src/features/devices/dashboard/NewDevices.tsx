// The buttons that import devices from a file, and add a single one.
// Invariant: the browser gets the generated passwords before the first user exists.
import { useState } from "preact/hooks"
import { parseName } from "../../../config/tenantNames.ts"
import { InactiveNote, offerActivation, withAccessRules } from "../../../dashboard/access/Activation.tsx"
import { toBase64 } from "../../../dashboard/format/payload.ts"
import { isOpen, mayChange, messageOf, RequestRefused, send } from "../../../dashboard/state/api.ts"
import { change } from "../../../dashboard/state/live.ts"
import { Shared, useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Command } from "../../../dashboard/widgets/Copy.tsx"
import { Action, question } from "../../../dashboard/widgets/Dialog.tsx"
import { Check, Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Alert } from "../../../dashboard/widgets/notices.tsx"
import { save } from "../../../dashboard/widgets/Payload.tsx"
import { Pager, Table, usePages } from "../../../dashboard/widgets/Table.tsx"
import { ClientTenantField, NoTenantWarning } from "../../../dashboard/widgets/Tenant.tsx"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import { Costs } from "../../../dashboard/widgets/withPreview.tsx"
import { type ClientCertificateIssued, issueClient } from "../../certificates/dashboard/index.ts"
import type { ColumnMapping, ImportPlan, PlannedRow, PlanRequest } from "../onboarding/api.ts"
import { meanings } from "../onboarding/columns.ts"
import { batchesOf, countOf, csvOf, devicesCsv, isUnchanged } from "../onboarding/importFiles.ts"
import { ConnectPanel } from "./ConnectPanel.tsx"
import { onboardingTexts as t } from "./onboardingTexts.ts"

const manual = "docs/reference/devices.md#import-from-csv"
const perPage = 10
const passwordsFile = "emqttd-passwords.csv"
const certificatesFile = "emqttd-certificates.csv"

type Options = Omit<PlanRequest, "file">

/** If the topics need the stored access rules, a question comes first. */
const withPlan = async (
  file: Blob,
  options: Options,
  next: (plan: ImportPlan) => Promise<void> | void
): Promise<void> => {
  const packed = await new Response(file.stream().pipeThrough(new CompressionStream("gzip"))).arrayBuffer()
  const makePlan = () =>
    send<ImportPlan>("POST", "devices/import/plan", { ...options, file: toBase64(new Uint8Array(packed)) })
  const plan = await makePlan()
  const needsRules = plan.obstacles.length > 0 && countOf(plan, "error") === 0 &&
    plan.rows.some(({ device }) => device.topics)
  await (needsRules ? withAccessRules(async () => next(await makePlan())) : next(plan))
}

const detailsOf = ({ changes = [], device: { client_id, tags = [], topics = [] }, error }: PlannedRow): string =>
  error ??
    [
      changes.length > 0 && t.changes(changes.map((column) => t.meanings[column])),
      client_id,
      tags.join(", "),
      topics.join(", ")
    ].filter(Boolean).join(" · ")

const Warnings = ({ of }: { readonly of: ReadonlyArray<string> }) => (
  <>{of.map((one) => <Paragraph key={one} class="note warn" of={one} />)}</>
)

const Rows = ({ obstacles, preview, rows, warnings }: ImportPlan) => {
  const pages = usePages()
  const from = Number(pages.after ?? 0)
  const [errorsFirst] = useState(() =>
    rows.toSorted((a, b) => Number(!a.error) - Number(!b.error) || Number(isUnchanged(a)) - Number(isUnchanged(b)))
  )
  return (
    <div class="wide onboarding">
      {obstacles.map((one) => <Alert key={one} of={one} />)}
      {rows.some(({ exists }) => exists) && <p class="note warn">{t.existsHint}</p>}
      <Warnings of={warnings} />
      <Costs of={preview} />
      <Table
        rows={errorsFirst.slice(from, from + perPage)}
        keyOf={({ line }) => `${line}`}
        stacks
        columns={[
          { title: t.line, cell: ({ line }) => `${line}` },
          { title: texts.columns.name, cell: ({ device }) => device.name },
          { title: t.result, cell: (row) => isUnchanged(row) ? t.unchanged : t.results[row.result] },
          { title: t.details, cell: detailsOf }
        ]}
      />
      <Pager pages={pages} next={from + perPage < rows.length ? `${from + perPage}` : undefined} />
    </div>
  )
}

const progress = new Shared<number | undefined>(undefined)

const Progress = () => {
  const share = useShared(progress)
  return share === undefined ? null : <progress class="wide" aria-label={t.progress} value={share} />
}

const askToStay = (event: Event) => event.preventDefault()

const runImport = (plan: ImportPlan, { certificates, existing }: Options): Promise<void> => {
  const { tenant } = plan
  const left = [...batchesOf(plan)]
  const all = left.flat()
  const toIssue = certificates
    ? [...all, ...plan.rows.filter(isUnchanged).map(({ device }) => device)].map(({ name }) =>
      parseName(name, tenant).short
    )
    : []
  const files = new Map<string, string>()
  const download = (name: string, text: string) => (files.set(name, text), save(name, text))
  if (plan.rows.some((row) => row.is_password_new)) download(passwordsFile, devicesCsv(all, plan.separator))
  const issued: Array<ClientCertificateIssued> = []
  let done = 0
  const advance = () => progress.set((done + issued.length) / (all.length + toIssue.length || 1))
  /** A batch may have been imported although its response was lost. Its users exist then. */
  let isInDoubt = false
  const sendRest = async (): Promise<void> => {
    advance()
    for (let devices; (devices = left[0]) !== undefined; left.shift()) {
      await change("POST", "devices/import", { devices, update: existing === "update" || isInDoubt, tenant })
      isInDoubt = false
      done += devices.length
      advance()
    }
    for (const name of toIssue.slice(issued.length)) {
      issued.push(await issueClient({ name, tenant }))
      advance()
    }
  }
  const attempt = async (): Promise<void> => {
    const issuedBefore = issued.length
    addEventListener("beforeunload", askToStay)
    const error = await sendRest().then(() => undefined, (thrown) => {
      isInDoubt ||= !(thrown instanceof RequestRefused)
      return messageOf(thrown)
    })
    if (issued.length > issuedBefore) {
      const rows = issued.map((one) => [one.name, one.certificate, one.key])
      download(certificatesFile, csvOf([["name", "certificate", "key"], ...rows], plan.separator))
    }
    removeEventListener("beforeunload", askToStay)
    progress.set(undefined)
    const isDone = error === undefined
    question.set({
      words: isDone ? t.done(done) : t.stopped(done, all.length),
      manual,
      isQuiet: true,
      run: isDone ? () => offerActivation("users", tenant) : attempt,
      children: (
        <div class="wide onboarding">
          <Alert of={error} />
          {issued.length < toIssue.length && <p>{t.certificatesMissing(toIssue.length - issued.length)}</p>}
          {!isDone && files.has(passwordsFile) && <p>{t.later(passwordsFile)}</p>}
          {files.size > 0 && <p>{t.keepFiles}</p>}
          {[...files].map(([name, text]) => (
            <button key={name} type="button" onClick={() => save(name, text)}>{t.download(name)}</button>
          ))}
          {issued[0] && <Command text={issued[0].listener_command} />}
          {!tenant && all.length === 1 && done === 1 && all[0] && <ConnectPanel device={all[0]} />}
          {!tenant && <InactiveNote subject="users" isInDialog />}
          <Progress />
        </div>
      )
    })
  }
  return attempt()
}

const askForColumns = (file: Blob, columns: ColumnMapping, options: Options): void =>
  question.set({
    words: t.mapping,
    manual,
    run: (field) =>
      checkFile(file, {
        ...options,
        columns: columns.map(({ heading }, at) => ({
          heading,
          meaning: meanings.find((one) => one === field(`column${at}`)) ?? "ignore"
        }))
      }),
    children: columns.map(({ heading, meaning }, at) => (
      <Field key={at} label={heading.slice(0, 40)} name={`column${at}`} options={t.meanings} defaultValue={meaning} />
    ))
  })

const checkFile = (file: Blob, options: Options): Promise<void> =>
  withPlan(file, options, (plan) => showPlan(file, plan, options))

const showPlan = (file: Blob, plan: ImportPlan, options: Options): void => {
  const { columns } = plan
  const errors = countOf(plan, "error")
  const isRight = errors === 0 && plan.obstacles.length === 0
  const effect = t.summary(countOf(plan, "add"), countOf(plan, "update"), countOf(plan, "skip"))
  const confirm = plan.rows.some((row) => row.is_password_new) ? t.confirmWithPasswords : t.confirm
  question.set({
    words: isRight ? { ...confirm, effect } : t.wrong(errors),
    manual,
    run: isRight ? () => runImport(plan, options) : () => askForFile(options.tenant),
    children: (
      <>
        {columns.length > 0 && (
          <div class="wide onboarding">
            <Paragraph
              most={2_000}
              of={columns.map(({ heading, meaning }) => `${heading}: ${t.meanings[meaning]}`).join(" · ")}
            />
            <button type="button" onClick={() => askForColumns(file, columns, options)}>{t.changeColumns}</button>
          </div>
        )}
        <Rows {...plan} />
        <Progress />
      </>
    )
  })
}

const askForFile = (tenant: string | undefined): void => {
  let file: File | undefined
  question.set({
    words: isOpen("tenants") ? t.import : { ...t.import, effect: t.columnsOfTenant },
    manual,
    run: (field) => {
      const existing = (["skip", "update"] as const).find((one) => one === field("existing"))
      const options = { existing, certificates: field("certificates") !== "", tenant: field("tenant") || undefined }
      return file && checkFile(file, options)
    },
    children: (
      <>
        <label class="field wide">
          {t.file}
          <input type="file" required onChange={(event) => void (file = event.currentTarget.files?.[0])} />
        </label>
        <Field label={t.existing} name="existing" options={t.choices} wide />
        {isOpen("certificates/clients", "POST") && <Check label={t.certificates} name="certificates" />}
        <ClientTenantField tenant={tenant} />
      </>
    )
  })
}

export const ImportDevices = ({ tenant }: Pick<Options, "tenant">) =>
  mayChange() ? <button onClick={() => askForFile(tenant)}>{t.open}</button> : null

const addDevice = (field: Fields): Promise<void> => {
  const names = ["name", "password", "client_id", "tags", "topics"]
  return withPlan(new Blob([csvOf([names, names.map(field)])]), {}, async ({ obstacles, rows: [row], warnings }) => {
    const error = row?.error ?? obstacles[0]
    if (row === undefined || error !== undefined) throw new Error(error)
    const { device } = row
    await change("POST", "devices/import", { devices: [device] })
    question.set({
      words: t.connect,
      subject: device.name,
      manual: "docs/reference/devices.md#connect-a-device",
      isQuiet: true,
      run: () => offerActivation("users"),
      children: (
        <div class="wide onboarding">
          <Warnings of={warnings} />
          <ConnectPanel device={device} />
          <InactiveNote subject="users" isInDialog />
        </div>
      )
    })
  })
}

export const AddDevice = () => (
  <Action words={t.add} manual={manual} run={addDevice}>
    <Field label={texts.columns.name} name="name" required wide />
    <Field
      label={t.password}
      name="password"
      type="password"
      autocomplete="new-password"
      placeholder={t.generated}
      wide
    />
    <Field label={t.clientId} name="client_id" placeholder={t.any} wide />
    <Field label={t.tags} name="tags" wide />
    <Field label={t.topics} name="topics" placeholder={t.allTopics} wide />
    <NoTenantWarning />
  </Action>
)
