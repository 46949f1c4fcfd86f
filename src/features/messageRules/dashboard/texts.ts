// The texts of the results that a sink has refused.
import { counted } from "../../../dashboard/format/numbers.ts"

export const deadLetterTexts = {
  title: "Refused results",
  result: "Result",
  reason: "Reason",
  hint: "The broker keeps these dead letters. Fix the cause, then retry them.",
  more: `"emqttd ctl message-rules refused" shows more.`,
  discard: (count: number) => ({
    verb: "Discard",
    title: `Delete ${counted(count, "refused result")}?`,
    effect: "You cannot undo this."
  })
} as const
