// Keeps the alerts that everyKind.long.test.ts has caused in real brokers. `make alert-examples` records them.
import { readFileSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import type { AlertKind } from "../../../../src/metrics/AlertKind.ts"
import type { AlertRow } from "../../../../src/metrics/AlertRow.ts"

/** The fields of a row that do not follow from its kind. */
type Recorded = Partial<AlertRow> & Pick<AlertRow, "kind" | "message" | "node" | "subject">

export const isUpdating = process.env["UPDATE_EXAMPLES"] === "1"

/** All examples begin at this time. */
export const night = Date.UTC(2027, 0, 3, 1, 14)

const file = new URL("recorded.json", import.meta.url)

export const readRecorded = (): Record<string, Recorded> => JSON.parse(readFileSync(file, "utf8"))

/** Ports, times and serial numbers differ in each run, and are no reason to change the file. */
const shapeOf = (recorded: object = {}): string => JSON.stringify(recorded).replace(/\w*\d\w*/g, "0")

export const recordAlert = (kind: AlertKind, variant: string | undefined, row: AlertRow): void => {
  const { advice, affected, client_id, count, message, node, outage, subject } = row
  const recorded = {
    kind: kind.name,
    node,
    subject,
    message: message.replaceAll(tmpdir(), "/var/lib").replace(/\/emqttd-\w+-\w{6}/g, "/emqttd"),
    count,
    client_id,
    advice: advice === kind.advice ? undefined : advice,
    affected: affected?.map((one) => ({ ...one, since: night })),
    outage
  }
  const [all, key] = [readRecorded(), variant === undefined ? kind.name : `${kind.name}: ${variant}`]
  if (shapeOf(all[key]) === shapeOf(recorded)) return
  const sorted = Object.entries({ ...all, [key]: recorded }).sort(([one], [other]) => one < other ? -1 : 1)
  writeFileSync(file, `${JSON.stringify(Object.fromEntries(sorted), null, 2)}\n`)
}
