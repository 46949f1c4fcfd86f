// The state of a message rule, with the answer of its sink.
import type { ListedMessageRule } from "../../manage/messageRules/api.ts"
import { State } from "../system/State.tsx"

export const RuleState = ({ of: { reason, sink_answer, state } }: { readonly of: ListedMessageRule }) => (
  <State state={state} reason={sink_answer ? `${reason}: ${sink_answer}` : reason} />
)
