// The state of a message rule, with the response of its sink and the time until the next attempt.
import { spanText, timeText } from "../../../dashboard/format/numbers.ts"
import { State } from "../../../dashboard/system/State.tsx"
import type { ListedMessageRule } from "../api.ts"
import { ruleTexts } from "./texts.ts"

export const RuleState = (
  { of: { last_error, reason, retry_seconds, sink_answer, state } }: { readonly of: ListedMessageRule }
) => (
  <>
    <State state={state} reason={sink_answer ? `${reason}: ${sink_answer}` : reason} />
    {retry_seconds !== undefined && <p class="quiet">{ruleTexts.nextAttempt(spanText(retry_seconds))}</p>}
    {state === "running" && last_error !== undefined && (
      <p class="quiet small">{ruleTexts.lastError(timeText(last_error.at), last_error.reason)}</p>
    )}
  </>
)
