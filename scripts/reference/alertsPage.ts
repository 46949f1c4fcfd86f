// Makes the lists in docs/reference/alerts.md from the declarations in the files `alerts.ts`.
import { alertDeclarations, alertKinds } from "../../src/app/alertKinds.ts"
import { type AlertKind, isAlertKind, severities } from "../../src/metrics/AlertKind.ts"
import { counted } from "../../src/base/std/text.ts"
import { code, type Lines, prose, table } from "./markdown.ts"

const units = [["day", 86_400_000], ["hour", 3_600_000], ["minute", 60_000]] as const

const timeText = (millis: number): string => {
  const [unit, size] = units.find(([, one]) => millis % one === 0) ?? ["second", 1_000]
  return counted(millis / size, unit)
}

const endOf = ({ ends }: AlertKind): Lines => {
  if (ends === "acknowledgement") return ["It stays until an operator acknowledges it."]
  return ends === "check" ? [] : [`It ends ${timeText(ends)} after its last event.`]
}

/** A command stands at the end of a sentence, or of its first part. */
const withCommands = (text: string): string =>
  prose(text.replaceAll(/(?<!`)\bemqttd (?:ctl|store|check) .*?(?=[.,](?: |$)|$)/g, code)).replace(/(?<![.?])$/, ".")

const counterList = (counters: Lines): string => counters.map(code).join(", ")

const entryOf = (kind: AlertKind): Lines => {
  const { advice, counters = [], delayMillis = 0, manual, name, title } = kind
  return [
    `### ${code(name)}`,
    "",
    [
      `**${prose(title)}.** ${withCommands(advice)} Manual: ${prose(manual)}.`,
      ...endOf(kind),
      ...delayMillis === 0 ? [] : [`Channels get it once it has lasted ${timeText(delayMillis)}.`],
      ...counters.length === 0 ? [] : [`Counted in ${counterList(counters)}.`]
    ].join(" "),
    ""
  ]
}

const headings = { critical: "Critical alerts", error: "Errors", warning: "Warnings", info: "Informational alerts" }

export const alertsPage = (): Lines => {
  const kinds = [...alertKinds.values()].sort((one, other) => one.name < other.name ? -1 : 1)
  const withoutAlert = alertDeclarations.flatMap((one) =>
    isAlertKind(one) || one.counters === undefined ? [] : [[counterList(one.counters), prose(one.because)]]
  )
  return [
    ...severities.toReversed().flatMap((severity) => [
      `## ${headings[severity]}`,
      "",
      ...kinds.filter((kind) => kind.severity === severity).flatMap(entryOf)
    ]),
    "## Counters that raise no alert",
    "",
    "These are the names that `emqttd ctl counters` prints.",
    "",
    ...table(["counters", "why not"], withoutAlert)
  ]
}
