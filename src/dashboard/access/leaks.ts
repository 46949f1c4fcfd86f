// Declares a credential leaked, and words the counts of the messages that the broker has stopped.
import type { StoppedMessages } from "../../manage/leaks/api.ts"
import { messageOf } from "../state/api.ts"
import { change } from "../state/live.ts"
import { texts } from "../texts.ts"
import { question } from "../widgets/Dialog.tsx"

const t = texts.leaks

export const stoppedText = ({ delayed_messages, missing, wills }: StoppedMessages): string =>
  [t.stopped(wills, delayed_messages), ...missing.map(({ node, reason }) => t.missing(node, reason))].join(" ")

/**
 * Call it after the secret has become invalid. It shows the counts, or the error with a way to try again.
 * Returns false after an error.
 */
export const declareLeaked = async (kind: "user" | "key", name: string): Promise<boolean> => {
  const shown = { subject: name, isQuiet: true }
  try {
    const { stopped } = await (await change("POST", "leaks", { kind, name })).json()
    question.set({ ...shown, words: { ...t.done, effect: stoppedText(stopped), cancelVerb: false }, run: () => {} })
    return true
  } catch (error) {
    question.set({ ...shown, words: { ...t.failed, effect: messageOf(error) }, run: () => declareLeaked(kind, name) })
    return false
  }
}
