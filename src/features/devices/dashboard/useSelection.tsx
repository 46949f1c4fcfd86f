// Selects several devices in the list, to tag, watch, silence or remove them.
import { textOf } from "../../../dashboard/forms/draft.ts"
import { AddButton } from "../../../dashboard/forms/ListOrForm.tsx"
import { ask, inPath, isOpen, messageOf, withQuery } from "../../../dashboard/state/api.ts"
import { change } from "../../../dashboard/state/live.ts"
import { clientText, keyOfClientRow } from "../../../dashboard/state/tenants.ts"
import { Action, question } from "../../../dashboard/widgets/Dialog.tsx"
import { Field, type Fields } from "../../../dashboard/widgets/Form.tsx"
import { Paragraph } from "../../../dashboard/widgets/Text.tsx"
import { useCheckedRows } from "../../../dashboard/widgets/useCheckedRows.tsx"
import { addSilence, TimeAndNote } from "../../alerts/dashboard/index.ts"
import type { DeviceRow } from "../api.ts"
import { Previews, warningsOf } from "./RemoveDevice.tsx"
import { nameOf, removalTexts, selectionTexts as t, tagsIn } from "./texts.ts"

const manual = "docs/reference/devices.md#change-several-devices"

const pathOf = ({ client_id, tenant }: DeviceRow, query = {}) =>
  withQuery(`devices/${inPath(client_id)}`, { tenant, ...query })

const titleOf = (row: DeviceRow) => clientText({ id: nameOf(row), tenant: row.tenant })

/** Changes one device, and returns warnings. */
type Step = (row: DeviceRow, field: Fields, at: number) => Promise<ReadonlyArray<string>>

const retag: Step = async (row, field) => {
  // The selected row may be old.
  const { tags } = await ask<DeviceRow>(pathOf(row))
  const kept = tags.filter((tag) => !tagsIn(field("remove")).includes(tag))
  await change("PUT", pathOf(row), { tags: [...kept, ...tagsIn(field("add"))] })
  return []
}

const silence: Step = async ({ client_id: id, tenant }, field) => {
  await addSilence("device_missing", clientText({ id, tenant }), field)
  return []
}

const remove: Step = async (row, field, at) => {
  const plan = field(`plan${at}`)
  if (plan === "") throw new Error(t.noPlan)
  return warningsOf(await (await change("DELETE", pathOf(row, { plan }))).json())
}

interface ActionsProps {
  readonly rows: ReadonlyArray<DeviceRow>
  readonly deselect: (rows: ReadonlyArray<DeviceRow>) => void
}

const Actions = ({ deselect, rows }: ActionsProps) => {
  /** An error does not stop the other devices, but closing the dialog does. Unchanged devices stay selected. */
  const forEach = async (step: Step, field: Fields) => {
    const asked = question.value
    const done: Array<DeviceRow> = []
    const notes: Array<string> = []
    for (const [at, row] of rows.entries()) {
      if (question.value !== asked) break
      try {
        notes.push(...(await step(row, field, at)).map((text) => `${titleOf(row)}: ${text}`))
        done.push(row)
      } catch (error) {
        notes.unshift(`${titleOf(row)}: ${messageOf(error)}`)
      }
    }
    deselect(done)
    if (done.length === rows.length && notes.length === 0) return
    const children = (
      <div class="removal scroll" tabIndex={0}>
        {notes.map((text, at) => <Paragraph key={at} class="note warn" of={text} />)}
      </div>
    )
    question.set({ words: t.result(done.length, rows.length), isQuiet: true, manual, children, run: () => {} })
  }
  const shared = { subject: rows.map(titleOf).join(", "), manual } as const
  const devices = textOf(
    rows.map(({ client_id, tenant }) => tenant === undefined ? client_id : `${tenant}/${client_id}`)
  )
  const tagAll = (field: Fields) => {
    if (tagsIn(field("add") + field("remove")).length === 0) throw new Error(t.noTag)
    return forEach(retag, field)
  }
  const removeAll = (field: Fields) => {
    if (field("shown") === "") throw new Error(removalTexts.notShown)
    return forEach(remove, field)
  }
  return (
    <>
      <Action {...shared} words={t.tag(rows.length)} run={tagAll}>
        <Field label={t.addTags} name="add" placeholder={t.commas} wide />
        <Field label={t.removeTags} name="remove" placeholder={t.commas} wide />
      </Action>
      <AddButton isMinor verb={t.watch} parameters={{ view: "watches", watch: "devices", devices }} />
      {isOpen("alerts/silences", "POST") && (
        <Action
          {...shared}
          words={t.silence(rows.length)}
          run={(field) => forEach(silence, field)}
        >
          <TimeAndNote />
        </Action>
      )}
      <Action manual={manual} words={t.remove(rows.length)} isDangerous run={removeAll}>
        <Previews of={rows.map((row) => ({ title: titleOf(row), path: () => pathOf(row, { dry_run: "true" }) }))} />
      </Action>
    </>
  )
}

/** Returns the column of check boxes and the bar of actions. A viewer gets neither. */
export const useSelection = (filters: string, page: ReadonlyArray<DeviceRow> = []) =>
  useCheckedRows({
    filters,
    page,
    keyOf: keyOfClientRow,
    titleOf,
    actions: (rows, deselect) => <Actions rows={rows} deselect={deselect} />
  })
