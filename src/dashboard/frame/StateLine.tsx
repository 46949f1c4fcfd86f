// The first line of the page. It names the broker or the tenant, and says in words whether it works.
import { useEffect } from "preact/hooks"
import type { HealthState } from "../../metrics/AlertRow.ts"
import { isQuiet, useActiveAlerts } from "../../features/alerts/dashboard/useActiveAlerts.ts"
import { withMarks } from "../format/names.ts"
import { spanText } from "../format/numbers.ts"
import { login } from "../state/api.ts"
import { outage } from "../state/live.ts"
import { go, route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { HelpLink } from "../widgets/HelpLink.tsx"
import { Badge, type Tone } from "../widgets/notices.tsx"
import { Name, Text } from "../widgets/Text.tsx"
import { MenuButton } from "./Navigation.tsx"

const t = texts.state

const tones: Readonly<Record<HealthState, Tone>> = { ok: "good", degraded: "warn", failing: "bad" }

const stateOf = (health: HealthState | undefined, error: string | undefined): readonly [Tone, string] => {
  if (outage.value !== undefined) return ["bad", t.offline]
  if (error !== undefined) return ["bad", t.health(t.unknown)]
  return health === undefined ? ["idle", texts.page.loading] : [tones[health], t.health(health)]
}

export const StateLine = () => {
  const { alerts, error, health, missing, status } = useActiveAlerts()
  const { part } = useShared(route)
  const broken = useShared(outage)
  const [tone, words] = stateOf(health, error)
  const reason = error ?? alerts?.find((one) => !isQuiet(one))?.title ??
    (missing.length > 0 && t.missing(missing.length))
  const name = login.value?.tenant ?? status?.node ?? "emqttd"
  useEffect(() => {
    // A hidden tab gets no updates, so the title does not show the state.
    document.title = withMarks(name)
  }, [name])
  return (
    <header class="top">
      <div class="state">
        <MenuButton />
        <h1>
          <Name of={name} />
        </h1>
        <p aria-live="polite">
          <button class="link health" onClick={() => go("alerts")}>
            <Badge tone={tone}>{words}</Badge>
            {reason && !broken && (
              <span class="wide-only">
                {" "}
                <Text of={reason} />
              </span>
            )}
          </button>
        </p>
        <p class="quiet about wide-only">
          {status && t.about(status.version, status.nodes?.length, spanText(status.uptime_seconds))}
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
