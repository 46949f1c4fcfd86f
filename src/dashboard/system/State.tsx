// The state of a bridge, a message rule, a plugin or a member, with its reason and its start.
import { sumOf } from "../../base/std/collections.ts"
import { numberText } from "../format/numbers.ts"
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
