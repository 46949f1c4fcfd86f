// Words the alerts about devices and topics, as in "Freezer is offline since 02:14 CET". The caller escapes the texts.
// Invariant: a headline has only names that the operator has set.
import { sumOf } from "../../../../base/std/collections.ts"
import { counted, truncated } from "../../../../base/std/text.ts"
import { splitShownClient } from "../../../../config/sessionIds.ts"
import { grouped } from "../../../../config/settingCodecs.ts"
import { type Affected, type AlertRow, othersInRow } from "../../../../metrics/AlertRow.ts"

type Rows = ReadonlyArray<AlertRow>
type WriteTime = (time: number) => string

const namesInHeadline = 3
const longest = { name: 40, subject: 120 }

const nouns = new Map([["device_missing", "device"], ["topic_silent", "topic"], ["value_alarm", "topic"]])

export const isOfWatch = ({ kind }: AlertRow): boolean => nouns.has(kind)

const isOfValue = (row: AlertRow | undefined): boolean => row?.kind === "value_alarm"

const recovered = (row: AlertRow | undefined): string => isOfValue(row) ? "fine again" : "back"

/** Only alerts about devices and topics have some. The row of the others has those of only one of its alerts. */
export const affectedOf = ({ affected = [], subject }: AlertRow): ReadonlyArray<Affected> =>
  subject === othersInRow ? [] : affected

export const areDevices = (rows: Rows): boolean => rows.every((row) => affectedOf(row).length > 0)

const countOf = (row: AlertRow): number => row.outage === undefined ? affectedOf(row).length : row.count

const things = (count: number, [first]: Rows): string =>
  `${grouped(count)} ${nouns.get(first?.kind ?? "") ?? "device"}${count === 1 ? "" : "s"}`

/** As in "47 minutes". */
export const spanInWords = (millis: number): string => {
  const minutes = Math.round(millis / 60_000)
  if (millis < 60_000) return "less than a minute"
  if (minutes < 120) return counted(minutes, "minute")
  return minutes < 48 * 60 ? counted(Math.round(minutes / 60), "hour") : counted(Math.round(minutes / 1_440), "day")
}

const stateOf = ({ flapping }: AlertRow, { state }: Affected): string =>
  flapping === true ? "flapping" : state.replaceAll("_", " ")

/** The device of an alert that flaps knows only its last failure. */
const sinceOf = ({ flapping, started_at }: AlertRow, { since }: Affected): number =>
  flapping === true ? Math.min(started_at, since) : since

const backAfter = (row: AlertRow, one: Affected): string =>
  `${recovered(row)} after ${spanInWords((row.ended_at ?? row.last_at) - sinceOf(row, one))}${
    row.flapping ? " of flapping" : ""
  }`

const headline = (rows: Rows, ofOne: (row: AlertRow, one: Affected) => string, ofMany: string): string => {
  const all = rows.flatMap(affectedOf)
  const count = sumOf(rows, countOf)
  const names = all.flatMap(({ name }) => name ? truncated(name, longest.name) : []).slice(0, namesInHeadline)
  const [[row], [one]] = [rows, all]
  if (count === 1 && row && one) return `${names[0] ?? things(1, rows)} is ${ofOne(row, one)}`
  const rest = count > names.length ? ` and ${grouped(count - names.length)} more` : ""
  return `${things(count, rows)} are ${ofMany}${names.length === 0 ? "" : `: ${names.join(", ")}${rest}`}`
}

export const failedHeadline = (rows: Rows, time: WriteTime): string => {
  const states = [...new Set(rows.flatMap((row) => affectedOf(row).map((one) => stateOf(row, one))))].join(" or ")
  const ofMany = rows.some(({ outage }) => outage?.is_further) ? `${states} now` : states
  return headline(rows, (row, one) => `${stateOf(row, one)} since ${time(sinceOf(row, one))}`, ofMany)
}

/** The row of an outage has only the devices that came back last. */
export const backHeadline = (rows: Rows): string => {
  const outage = rows.find((row) => row.outage !== undefined)?.outage
  return outage === undefined
    ? headline(rows, backAfter, recovered(rows[0]))
    : `The outage in the watch ${truncated(outage.watch, longest.name)} has ended`
}

export const labelOf = ({ name, subject }: Affected): string => {
  const [id, tenant] = splitShownClient(subject)
  const short = truncated(id, longest.subject) + tenant
  return name && name !== subject ? `${truncated(name, longest.subject)} (${short})` : short
}

const outageLines = (row: AlertRow): ReadonlyArray<string> => {
  const { count, outage } = row
  if (outage === undefined) return []
  const common = outage.common.map(({ by, value }) => `${by} ${truncated(value, longest.subject)}`).join(", ")
  const shared = common === "" ? "" : ` In common: ${common}.`
  const list = outage.is_further ? " New failures:" : count > affectedOf(row).length ? " The latest failures:" : ""
  const finding = isOfValue(row) ? `has ${things(count, [row])} in alarm` : `misses ${things(count, [row])}`
  return [`The watch ${outage.watch} ${finding}.${shared}${list}`]
}

export const failedLines = (row: AlertRow, time: WriteTime): ReadonlyArray<string> => [
  ...outageLines(row),
  ...affectedOf(row).map((one) =>
    `${labelOf(one)} is ${stateOf(row, one)} since ${time(sinceOf(row, one))}: ${one.values ?? one.reason}`
  )
]

export const backLines = (row: AlertRow): ReadonlyArray<string> =>
  row.outage === undefined
    ? affectedOf(row).map((one) => `${labelOf(one)} is ${backAfter(row, one)}.`)
    : [`All devices and topics of this outage are ${recovered(row)}, or have left the watch ${row.outage.watch}.`]

const outageCure = "Check first what they share, such as power, a network or a gateway. Then, for each that stays away:"

/** Each cure once. Several cures each name their cause. */
export const curesOf = (rows: Rows): ReadonlyArray<string> => {
  const all = rows.flatMap(affectedOf)
  const isAlike = all.every(({ advice }) => advice === all[0]?.advice)
  const ofCause = ({ advice, reason }: Affected) =>
    isAlike ? advice : `If ${reason.charAt(0).toLowerCase()}${reason.slice(1).replace(/\.$/, "")}: ${advice}`
  const others = rows.filter((row) => affectedOf(row).length === 0)
  const isOutage = rows.some(({ count, outage }) => outage !== undefined && count > 1)
  return [...new Set([...isOutage ? [outageCure] : [], ...all.map(ofCause), ...others.map(({ advice }) => advice)])]
}
