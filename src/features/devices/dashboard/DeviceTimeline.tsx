// Shows the last 30 days of a device: a bar for each day, its share of time online, and its last outages.
import { spanText, timeText } from "../../../dashboard/format/numbers.ts"
import { Text, Time } from "../../../dashboard/widgets/Text.tsx"
import type { DeviceTimeline as Timeline } from "../timeline/DeviceTimeline.ts"
import { tones } from "./DeviceList.tsx"
import { deviceTexts } from "./texts.ts"

const percent = new Intl.NumberFormat(undefined, { style: "percent", maximumFractionDigits: 1 })

const t = {
  title: "Last 30 days",
  none: "Name or watch this device to keep its outages for 30 days.",
  // A day with an outage must not round up to 100%.
  share: (share: number | null) =>
    share === null ? "no record" : `${percent.format(Math.floor(share * 1000) / 1000)} online`,
  day: (since: number) => `24 hours from ${timeText(since)}`,
  days: (failed: number) => `Days with an outage: ${failed}`,
  first: "30 days ago",
  last: "now",
  outages: "Last outages",
  length: (since: number, until: number | null) =>
    until === null ? "since then" : `for ${spanText((until - since) / 1000)}`
}

const toneOf = (share: number | null) =>
  share === null ? undefined : share === 1 ? "good" : share >= 0.9 ? "warn" : "bad"

export const DeviceTimeline = ({ of }: { readonly of: Timeline | null }) =>
  of === null ? <p class="empty small">{t.none}</p> : (
    <>
      <div class="row bar">
        <h3>{t.title}</h3>
        <b>{t.share(of.online_share)}</b>
      </div>
      <div class="days" role="img" aria-label={t.days(of.days.filter((day) => (day.online_share ?? 1) < 1).length)}>
        {of.days.map(({ online_share, since }, at) => (
          <span key={at} class={toneOf(online_share)} title={`${t.day(since)}: ${t.share(online_share)}`} />
        ))}
      </div>
      <p class="row bar quiet small">
        <span>{t.first}</span>
        <span>{t.last}</span>
      </p>
      {of.outages.length > 0 && (
        <>
          <h3>{t.outages}</h3>
          <ol class="events outages" aria-label={t.outages}>
            {of.outages.map(({ cause_text, since, status, until }) => (
              <li key={since} class={tones[status]}>
                <Time at={since} />
                <p>
                  {deviceTexts.states[status]} {t.length(since, until)}
                  {cause_text && (
                    <>
                      : <Text of={cause_text} />
                    </>
                  )}
                </p>
              </li>
            ))}
          </ol>
        </>
      )}
    </>
  )
