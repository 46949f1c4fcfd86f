// The state of a bridge, a message rule, a plugin or a member, with its reason and its start.
import type { ListedMessageRule } from "../../features/messageRules/api.ts"
import { sumOf } from "../../base/std/collections.ts"
import { numberText, spanText, timeText } from "../format/numbers.ts"
import { texts } from "../texts.ts"
import { Badge, type Tone } from "../widgets/notices.tsx"
import { Paragraph, Time } from "../widgets/Text.tsx"

const toneOf = (state: string): Tone => {
  if (["connected", "running", "reading", "alive"].includes(state)) return "good"
  if (["connecting", "starting", "paused", "suspect"].includes(state)) return "warn"
  return ["waiting", "troubled", "faulty", "off", "dead"].includes(state) ? "bad" : "idle"
}

export const State = (
  { reason, since, state }: { readonly state: string; readonly reason?: string; readonly since?: number }
) => (
  <>
    <Badge tone={toneOf(state)}>{texts.states.get(state) ?? state}</Badge> {since !== undefined && (
      <span class="quiet">
        {texts.page.since} <Time at={since} />
      </span>
    )}
    {reason && <Paragraph class="quiet" of={reason} />}
  </>
)

/** The state of a message rule, with the response of its sink and the time until the next attempt. */
export const RuleState = (
  { of: { last_error, reason, retry_seconds, sink_answer, state } }: { readonly of: ListedMessageRule }
) => (
  <>
    <State state={state} reason={sink_answer ? `${reason}: ${sink_answer}` : reason} />
    {retry_seconds !== undefined && <p class="quiet">{texts.messageRules.nextAttempt(spanText(retry_seconds))}</p>}
    {state === "running" && last_error !== undefined && (
      <p class="quiet small">{texts.messageRules.lastError(timeText(last_error.at), last_error.reason)}</p>
    )}
  </>
)

/** The sum of the numbers, and below it each reason that has one. */
export const Counts = ({ of }: { readonly of: Readonly<Record<string, number>> }) => {
  const counts = Object.entries(of).filter(([, count]) => count > 0)
  return (
    <>
      {numberText(sumOf(counts, ([, count]) => count))}
      {counts.map(([reason, count]) => (
        <p key={reason} class="quiet small">{numberText(count)} {reason.replaceAll("_", " ")}</p>
      ))}
    </>
  )
}
