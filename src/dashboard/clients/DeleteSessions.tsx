// Deletes the sessions of clients that have been offline for some days. A dry run counts them first.
import { previewOf } from "../../manage/preview/Preview.ts"
import type { SessionsDeleted } from "../../manage/sessions/api.ts"
import { mayChange, withQuery } from "../state/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { question } from "../widgets/Dialog.tsx"
import { Field, type Fields } from "../widgets/Form.tsx"
import { TenantField } from "../widgets/Tenant.tsx"
import { withPreview } from "../widgets/withPreview.tsx"
import { deletionTexts as t } from "./texts.ts"

const secondsPerDay = 86_400

const remove = async (query: Readonly<Record<string, string | number | undefined>>): Promise<SessionsDeleted> => {
  const result: SessionsDeleted = await (await change("DELETE", withQuery("sessions", query))).json()
  const nodes = result.missing?.map(({ node }) => node) ?? []
  if (nodes.length > 0) throw new Error(t.missing(nodes))
  return result
}

const count = async (field: Fields): Promise<void> => {
  const filter = {
    connected: "false",
    offline_for_seconds: Number(field("days")) * secondsPerDay || undefined,
    user_name: field("user") || undefined,
    prefix: field("prefix") || undefined,
    tenant: field("tenant") || undefined
  }
  const dryRun = async (as_of?: string) => {
    const { preview = previewOf([]), sessions } = await remove({ ...filter, dry_run: "true", as_of })
    if (sessions === 0) throw new Error(t.noMatch)
    return preview
  }
  await withPreview({
    words: ({ costs, deletes }) => t.confirm(costs.find(({ of }) => of === "sessions")?.count ?? 0, deletes),
    isAlwaysAsked: true,
    dryRun,
    run: ({ as_of }) => remove({ ...filter, dry_run: "false", as_of })
  })
}

export const DeleteSessions = (
  { prefix, tenant }: { readonly prefix: string; readonly tenant: string | undefined }
) => {
  const ask = () =>
    question.set({
      words: t.choose,
      manual: "docs/concepts/sessions.md#delete-abandoned-sessions",
      run: count,
      children: (
        <>
          <Field label={t.days} name="days" type="number" defaultValue="7" required />
          <Field label={t.user} name="user" />
          <Field label={t.prefix} name="prefix" defaultValue={prefix} />
          <TenantField tenant={tenant} placeholder={texts.tenant.all} />
        </>
      )
    })
  return mayChange() ? <button onClick={ask}>{t.open}</button> : null
}
