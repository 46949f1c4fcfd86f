// Finds the message rules that do not bring all their results to their sinks.
import { counted } from "../../base/std/text.ts"
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { deadLetters, messageRuleFaulty, messageRuleNotice, sinkFailing } from "./alerts.ts"
import type { MessageRules } from "./MessageRules.ts"
import type { RuleStatus } from "./RuleStatus.ts"

const dayMillis = 86_400_000

const noticesOf = ({ dropped, lastUnreadable: last, state, unreadable, warnings: [warning] }: RuleStatus) => {
  const tooLarge = dropped["too_large"] ?? 0
  return [
    last !== undefined && Date.now() - last.at < dayMillis &&
    `It could not read ${counted(unreadable, "payload")}${last.position === 0 ? "" : " as JSON"}. ` +
      `The last one: ${last.reason}${last.position === 0 ? "" : ` at position ${last.position}`}.`,
    tooLarge > 0 && `It has dropped the results of ${counted(tooLarge, "message")} at a limit, which the log names.`,
    warning !== undefined && state !== "disabled" && `It has a warning: ${warning}`
  ].filter((notice) => notice !== false)
}

export const checks: ReadonlyArray<AlertCheck<MessageRules>> = [{
  kinds: [messageRuleFaulty, sinkFailing, deadLetters, messageRuleNotice],
  *find(messageRules) {
    for (const rule of messageRules.list()) {
      const { deadLetters: count, name: subject, reason, retryMillis, state } = rule
      if (state === "faulty") yield { kind: messageRuleFaulty, subject, message: reason }
      else if (retryMillis !== undefined) {
        yield {
          kind: sinkFailing,
          subject,
          message: `${reason} (next attempt within ${Math.ceil(retryMillis / 1000)} s)`
        }
        // A failing channel has its own alert.
      } else if (state === "troubled" && rule.channel === "") yield { kind: sinkFailing, subject, message: reason }
      if (count > 0) {
        yield { kind: deadLetters, subject, message: `Its sink has refused ${counted(count, "result")}.`, count }
      }
      const message = noticesOf(rule).join(" ")
      if (message !== "") yield { kind: messageRuleNotice, subject, message }
    }
  }
}]
