// The timeline in `emqttd ctl devices show`: a bar with one character for each day, and the last outages.
import { plain, spanText, timeText } from "../../../base/terminal/render.ts"
import type { DeviceTimeline } from "./DeviceTimeline.ts"

const blocks = "▁▂▃▄▅▆▇█"

/** Only a day without a notable outage gets the full block. */
const blockOf = (share: number | null): string =>
  share === null ? "·" : blocks.charAt(share >= 0.9999 ? 7 : Math.floor(share * 7))

export const timelineRows = ({ days, online_share, outages }: DeviceTimeline): ReadonlyArray<ReadonlyArray<string>> => [
  [`last ${days.length} days`, `${days.map((day) => blockOf(day.online_share)).join("")} now`],
  ["time online", online_share === null ? "-" : `${Math.floor(online_share * 10_000) / 100}%`],
  ...outages.map(({ cause_text, since, status, until }) => {
    const length = until === null ? "until now" : `for ${spanText(Math.round((until - since) / 1_000))}`
    return ["outage", `${timeText(since)}, ${status} ${length}: ${plain(cause_text ?? "-")}`]
  })
]
