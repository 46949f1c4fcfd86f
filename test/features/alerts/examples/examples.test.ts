// Renders each kind of alert and each form of notification, and compares them with notifications.txt.
import { assert, it } from "@effect/vitest"
import { readFileSync, writeFileSync } from "node:fs"
import { alertKinds } from "../../../../src/app/alertKinds.ts"
import { defaultNodeName } from "../../../../src/config/defaultNodeName.ts"
import type { Notification } from "../../../../src/features/alerts/channels/Channel.ts"
import { digestOf, fitted, plainText } from "../../../../src/features/alerts/channels/types/digest.ts"
import { type Cause, causes } from "../../../../src/features/devices/state/causes.ts"
import type { AlertRow } from "../../../../src/metrics/AlertRow.ts"
import { confinedSettings, type Values } from "../../../support/confinedSettings.ts"
import { notification, row } from "../channels/types/sending.ts"
import { isUpdating, night, readRecorded } from "./recorded.ts"

const minute = 60_000
const recorded = readRecorded()
const hostWith = (values: Values) => ({ currentSettings: confinedSettings({}, values) })
const cabin = hostWith({
  "alerts.broker_name": "Cabin",
  "alerts.time_zone": "Europe/Berlin",
  "alerts.dashboard_url": "https://cabin.example.org"
})

const digest = (lists: Partial<Notification>, host = cabin) =>
  digestOf(notification({ node: defaultNodeName, at: night + 5 * minute, ...lists }), host)

const rowOf = (key: string, more: Partial<AlertRow> = {}): AlertRow => {
  const own = recorded[key] ?? assert.fail(key)
  const { advice, ends, isNamedByOperator, manual, severity, title } = alertKinds.get(own.kind) ?? assert.fail(key)
  const ofKind = { advice, manual, severity, title, needs_acknowledgement: ends === "acknowledgement" }
  const named = isNamedByOperator ? { name: own.subject } : {}
  return row({ ...ofKind, ...named, started_at: night, last_at: night, client_id: undefined, ...own, ...more })
}

const device = (subject: string, name: string | null, cause: Cause = "keep_alive_missed", state = "offline") => {
  const { advice, text } = causes[cause]
  const reason = `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
  return rowOf("device_missing", {
    subject,
    affected: [{ subject, name, state, cause, reason, advice, since: night, sequence: 1 }]
  })
}

const freezer = device("th-1", "Freezer (cellar)")
const three = [freezer, device("th-2", "Boiler"), device("th-3", "Gate")]
const ended = (one: AlertRow) => ({ ...one, ended_at: night + 47 * minute })
const outage = (rows: ReadonlyArray<AlertRow>, count: number, is_further = false) =>
  rowOf("device_missing", {
    subject: "watch home",
    count,
    affected: rows.flatMap(({ affected = [] }) => affected),
    outage: { watch: "home", common: [{ by: "tag", value: "cellar" }], is_further }
  })

const forms: Record<string, Partial<Notification>> = {
  "a named device": { began: [freezer] },
  "three devices": { began: three },
  "several causes": { began: [freezer, device("th-9", null, "wrong_password", "refused")] },
  "a critical watch": { began: [{ ...freezer, severity: "critical" }] },
  "a device is back": { ended: [ended(freezer)] },
  "a mass outage": { began: [outage(three, 1_200)] },
  "a further failure in an outage": { began: [outage([device("p-1", "Pump")], 1_201, true)] },
  "the end of an outage": { ended: [ended(outage(three, 3))] },
  "the end of another alert": { ended: [ended(rowOf("bridge_down"))] },
  "an alert that ended before it was sent": { began: [freezer], ended: [ended(freezer)], active: [] },
  "flapping": { flapping: [rowOf("bridge_down", { flapping: true })] },
  "the daily reminder": { reminders: [freezer, rowOf("disk_nearly_full")], at: night + 1_445 * minute },
  "a silence": { silenced: [freezer] },
  "a test": { isTest: true }
}

it("each kind has an example", () => {
  const kinds = new Set(Object.values(recorded).map(({ kind }) => kind))
  const missing = [...alertKinds.keys()].filter((kind) => !kinds.has(kind))
  assert.isEmpty(missing, `run: make alert-examples KIND='${missing.join("|")}'`)
})

it("the examples are up to date", () => {
  const ofKinds = Object.keys(recorded).map((key) => [key, { began: [rowOf(key)] }] as const)
  const text = [...Object.entries(forms), ...ofKinds].map(([name, lists]) => {
    const one = digest(lists)
    return `=== ${name}\nSubject: ${one.title}\n${plainText({ ...one, dashboard: undefined })}\n`
  }).join("\n")
  const file = new URL("notifications.txt", import.meta.url)
  if (isUpdating) writeFileSync(file, text)
  assert.strictEqual(text, readFileSync(file, "utf8"), "run: make alert-examples KIND=none")
})

it("a title has no text of a client, and the operator's names are escaped and bounded", () => {
  const stranger = device("STRANGER", null)
  const queue = rowOf("long_queue", { subject: "STRANGER", message: "STRANGER", client_id: "STRANGER" })
  const long = three.map(({ subject }) => device(subject, "\r\n\u202e😀".repeat(99)))
  for (const list of ["began", "ended", "silenced", "reminders", "flapping"]) {
    for (const rows of [[stranger], [stranger, freezer], [outage([stranger], 50)], [queue], [queue, queue], long]) {
      const { title } = digest({ [list]: rows })
      assert.notMatch(title, /STRANGER|[\r\n\u202e]/)
      assert.match(title, / \[Cabin\]$/)
      assert.isAtMost(Buffer.byteLength(title), 200)
    }
  }
})

it("a long client id is cut, and its tenant is not", () => {
  const subject = `${"x".repeat(200)} (tenant globex)`
  for (const one of [device(subject, null), rowOf("long_queue", { subject, client_id: undefined })]) {
    assert.match(plainText(digest({ began: [one] })), /^ {2}x{70,120}\S* \(tenant globex\)/)
  }
})

it("a list is as long as the channel has room, counts the rest, and displaces no other kind", () => {
  const devices = Array.from({ length: 150 }, (_, index) => device(`th-${index}`, null))
  const whole = digest({ began: [...devices, rowOf("bridge_down")] })
  assert.include(plainText(whole), "th-149 is offline")
  assert.match(
    fitted(whole, plainText, ({ length }) => length < 2_500),
    /th-19 is offline.*\n {2}And 130 more[^]*A bridge is not connected: cloud/
  )
})

it("a title has the day and the clock of the time zone, and no default name of a node", () => {
  const { title } = digest(
    { began: [freezer], at: night + 180 * minute },
    hostWith({ "alerts.time_zone": "Etc/GMT+3" })
  )
  assert.strictEqual(title, "Freezer (cellar) is offline since 2027-01-02 22:14 GMT-3")
  assert.throws(() => hostWith({ "alerts.time_zone": "Europe/Berlim" }), /time zone/)
})
