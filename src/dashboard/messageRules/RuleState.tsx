// The state of a message rule, with the response of its sink and the time until the next attempt.
import type { ListedMessageRule } from "../../manage/messageRules/api.ts"
import { spanText } from "../format/numbers.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"

export const RuleState = (
  { of: { reason, retry_seconds, sink_answer, state } }: { readonly of: ListedMessageRule }
) => (
  <>
    <State state={state} reason={sink_answer ? `${reason}: ${sink_answer}` : reason} />
    {retry_seconds !== undefined && <p class="quiet">{texts.messageRules.nextAttempt(spanText(retry_seconds))}</p>}
  </>
)
