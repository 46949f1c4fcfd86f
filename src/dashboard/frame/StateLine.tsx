// The first line of the page. It names the broker and says in words whether it works.
import { useEffect } from "preact/hooks"
import type { JointStatus } from "../../manage/node/api.ts"
import type { Attention } from "../../manage/overview/api.ts"
import { withMarks } from "../format/names.ts"
import { spanText } from "../format/numbers.ts"
import { isError, openConcern } from "../overview/Attention.tsx"
import { outage, useLive } from "../state/live.ts"
import { route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { HelpLink } from "../widgets/HelpLink.tsx"
import { Badge, type Tone } from "../widgets/notices.tsx"
import { Name, Text, Time } from "../widgets/Text.tsx"
import { MenuButton } from "./Navigation.tsx"

const t = texts.state

const stateOf = (status: JointStatus | undefined, hasError: boolean): readonly [Tone, string] => {
  if (outage.value !== undefined) return ["bad", t.offline]
  if (status === undefined) return ["idle", texts.page.loading]
  const { health, missing = [], overload, store } = status
  if (!health.ok) return ["bad", t.unhealthy(health.reasons)]
  if (store.failure !== "") return ["bad", t.storeFails]
  if (overload.length > 0) return ["bad", t.refuses]
  if (missing.length > 0) return ["warn", t.missing(missing.length)]
  return hasError ? ["warn", t.degraded] : ["good", t.healthy]
}

export const StateLine = () => {
  const status = useLive<JointStatus>("status").value
  const error = useLive<Attention>("attention").value?.concerns.find(isError)
  const { part } = useShared(route)
  const broken = useShared(outage)
  const [tone, words] = stateOf(status, error !== undefined)
  useEffect(() => {
    // A hidden tab gets no updates, so the title does not show the state.
    document.title = withMarks(status?.node ?? "emqttd")
  }, [status?.node])
  return (
    <header class="top">
      <div class="state">
        <MenuButton />
        <h1>
          <Name of={status?.node ?? "emqttd"} />
        </h1>
        <p class="row" aria-live="polite">
          <Badge tone={tone}>
            <Text of={words} />
          </Badge>
          {error && !broken && (
            <button class="link wide-only" onClick={() => openConcern(error)}>
              {texts.attention.kinds[error.kind]} <Name of={error.subject} />
              {error.since !== null && (
                <>
                  , {texts.attention.since} <Time at={error.since} />
                </>
              )}
            </button>
          )}
        </p>
        <p class="quiet about wide-only">
          {status && t.about(status.version, status.nodes?.length ?? 1, spanText(status.uptime_seconds))}
        </p>
        <HelpLink to={part.manual} />
      </div>
      {broken && (
        <p class="note bad">
          <Text of={broken.reason} /> {t.old(spanText(broken.seconds))}
        </p>
      )}
    </header>
  )
}
