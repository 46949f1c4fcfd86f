// Deletes retained messages. The page counts them before it asks.
import type { RetainedDeleted } from "../../manage/retained/api.ts"
import { withQuery } from "../state/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { question } from "../widgets/Dialog.tsx"
import { showError, tell } from "../widgets/notices.tsx"

const t = texts.retained

/** `search` is a part of the topic. */
export type RetainedChoice = { readonly filter: string } | { readonly search: string }

const ask = async (choice: RetainedChoice): Promise<void> => {
  const { matching, preview }: RetainedDeleted = await (await change("DELETE", withQuery("retained", choice))).json()
  if (matching === 0) return tell(t.none)
  question.set({
    words: t.remove(matching),
    subject: "filter" in choice ? choice.filter : t.containing(choice.search),
    isDangerous: true,
    run: () => change("DELETE", withQuery("retained", { ...choice, confirm: matching, as_of: preview?.as_of }))
  })
}

export const deleteRetained = (choice: RetainedChoice): void => void ask(choice).catch(showError)
