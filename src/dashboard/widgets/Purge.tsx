// Shows what the removal of a tenant or a user deletes. The removal needs the value `confirm` of this preview.
import { costsHaveGrown } from "../../manage/preview/Preview.ts"
import type { RemovalPreview, Removed } from "../../manage/removal/api.ts"
import { hasGrown, items } from "../../manage/removal/items.ts"
import { ask } from "../state/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Properties } from "./Card.tsx"
import { question } from "./Dialog.tsx"
import { Field, type Fields } from "./Form.tsx"
import { tell } from "./notices.tsx"
import { MissingNodes } from "./Table.tsx"

const t = texts.purge
const nouns = new Map(Object.entries(items).map(([item, { noun }]) => [item, noun]))

interface Purge {
  readonly words: { readonly verb: string; readonly title: string; readonly effect: string }
  readonly previewPath: string
  readonly pathOf: (confirm: string) => string
  readonly asksForName?: boolean
  readonly done?: () => void
}

export const askToPurge = async (purge: Purge, isAskedAgain = false): Promise<void> => {
  const { asksForName, done, pathOf, previewPath, words } = purge
  const { confirm, counts, missing, name } = await ask<RemovalPreview>(previewPath)
  const rows = Object.entries(counts).map(([item, count]) => [nouns.get(item) ?? item, count] as const)
  const run = async (field: Fields) => {
    if (asksForName && field("name") !== name) throw new Error(t.wrongName)
    if (hasGrown(counts, (await ask<RemovalPreview>(previewPath)).counts)) return askToPurge(purge, true)
    const { pending }: Removed = await (await change("DELETE", pathOf(confirm))).json()
    tell(pending.length === 0 ? texts.page.done : t.pending(pending.map(({ node }) => node)))
    done?.()
  }
  const children = (
    <>
      <div class="removal">
        {isAskedAgain && <p class="cost bad" role="alert">{costsHaveGrown}</p>}
        {rows.length === 0 ? <p>{t.nothing}</p> : <Properties of={rows} />}
        <MissingNodes of={missing} />
      </div>
      {asksForName && <Field label={t.name} name="name" required wide />}
    </>
  )
  const manual = "docs/reference/tenants.md#remove-a-tenant"
  question.set({ words, subject: name, manual, isDangerous: true, isQuiet: true, run, children })
}
