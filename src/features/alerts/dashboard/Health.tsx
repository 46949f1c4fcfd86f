// Shows the health in the state line, and the number of alerts in the navigation.
import { outage } from "../../../dashboard/state/live.ts"
import { go } from "../../../dashboard/state/route.ts"
import { useShared } from "../../../dashboard/state/Shared.ts"
import { texts } from "../../../dashboard/texts.ts"
import { Badge, type Tone } from "../../../dashboard/widgets/notices.tsx"
import { Text } from "../../../dashboard/widgets/Text.tsx"
import type { HealthState } from "../../../metrics/AlertRow.ts"
import { alertTexts } from "./texts.ts"
import { isQuiet, useActiveAlerts } from "./useActiveAlerts.ts"

const t = alertTexts.state

const tones: Readonly<Record<HealthState, Tone>> = { ok: "good", degraded: "warn", failing: "bad" }

const stateOf = (health: HealthState | undefined, error: string | undefined): readonly [Tone, string] => {
  if (outage.value !== undefined) return ["bad", t.offline]
  if (error !== undefined) return ["bad", t.health(t.unknown)]
  return health === undefined ? ["idle", texts.page.loading] : [tones[health], t.health(health)]
}

export const Health = () => {
  const { alerts, error, health, missing } = useActiveAlerts()
  const broken = useShared(outage)
  const [tone, words] = stateOf(health, error)
  const reason = error ?? alerts?.find((one) => !isQuiet(one))?.title ??
    (missing.length > 0 && t.missing(missing.length))
  return (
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
  )
}

/** Stands on the entry of the alerts, which is the last one of its group. */
export const AlertCount = () => {
  const alerts = useActiveAlerts().alerts?.filter((one) => !isQuiet(one)) ?? []
  return alerts.length === 0 ? null : (
    <span
      class={`count ${alerts.every(({ severity }) => severity === "warning") ? "warn" : "bad"}`}
      role="img"
      aria-label={t.alerts(alerts.length)}
    >
      {alerts.length}
    </span>
  )
}
