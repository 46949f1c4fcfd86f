// Causes each kind of alert for real, and sees it begin, reach a channel, and end. The rows are in causes/.
// CI has the kinds from the severity "error" on, and the release check has all.
import { assert, describe, it } from "@effect/vitest"
import { readdirSync } from "node:fs"
import { onTestFinished } from "vitest"
import type { Settings } from "../../../src/config/Settings.ts"
import { assignmentSource } from "../../../src/config/SettingsSource.ts"
import { alertKinds } from "../../../src/app/alertKinds.ts"
import { isAtLeast } from "../../../src/metrics/AlertKind.ts"
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import { settlingMillis } from "../../../src/features/alerts/channels/Notifier.ts"
import { openInbox, skip } from "./channels/Inbox.ts"
import { adminCall } from "../../support/adminCall.ts"
import { onlyIf } from "../../support/applicable.ts"
import { eventually } from "../../support/eventually.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { isReleaseCheck } from "../../support/releaseCheck.ts"
import type { Cause, Scene } from "./Cause.ts"
import { isUpdating, recordAlert } from "./examples/recorded.ts"

const parts = await Promise.all(
  readdirSync(new URL("causes/", import.meta.url)).map(async (file) => {
    const { causes }: { causes: ReadonlyArray<Cause> } = await import(`./causes/${file.replace(/\.ts$/, "")}.ts`)
    return { file, causes }
  })
)

/** The time that passes between two looks at the channel. */
const stepMillis = 10_000

const see = async ({ cause, kind, name }: Cause): Promise<void> => {
  const inbox = await openInbox()
  const channel = inbox.channel("every-kind", { kinds: [kind.name], minSeverity: "info" })
  const table = { type: "webhook", url: inbox.url, kinds: [kind.name], min_severity: "info" }
  const source = assignmentSource([{ path: ["channels", channel.name], value: table, origin: "the test" }])
  const addTo = (settings: Settings): Settings => ({ ...settings, channels: [...settings.channels, channel] })
  const withChannel: Scene["withChannel"] = (loaded) => ({
    ...loaded,
    settings: addTo(loaded.settings),
    sources: [...loaded.sources, source]
  })
  let watched: InnerBroker | undefined
  const inner = () => watched ?? assert.fail("the row has started no broker")
  const startOther: Scene["start"] = async (...given) => {
    const started = await startInnerBroker(...given)
    onTestFinished(started.stop)
    return started
  }
  const start: Scene["start"] = async (change = (same) => same, openEngine) =>
    watched = await startOther((settings) => {
      const changed = change(settings)
      return "settings" in changed ? withChannel(changed) : addTo(changed)
    }, openEngine)
  const active = async (): Promise<ReadonlyArray<AlertRow>> =>
    (await adminCall(inner(), "GET", "/api/v1/alerts")).body.alerts
  const pass = async (millis: number) => {
    skip(millis, inner())
    await active()
  }
  const caused = await cause({ start, startOther, withChannel, pass })

  const isIt = (row: AlertRow) => row.kind === kind.name && row.subject === (caused.subject ?? row.subject)
  const find = async () => (await active()).find(isIt)
  const reachesChannel = (list: "began" | "ended", subject: string | undefined) =>
    eventually(`the channel hears that ${kind.name} has ${list}`, async () => {
      if (inbox.received.some((one) => one[list].some((row) => isIt(row) && row.subject === subject))) return true
      await pass(stepMillis)
      return false
    })

  let alert: AlertRow | undefined
  await eventually(`${kind.name} begins`, async () => {
    alert = await find()
    return alert !== undefined && alert.count >= (caused.count ?? 0)
  })
  assert.match(alert?.message ?? "", caused.message ?? /\S/)
  if (caused.count !== undefined) assert.strictEqual(alert?.count, caused.count)
  if (isUpdating && alert !== undefined) recordAlert(kind, name, alert)

  await pass(kind.delayMillis ?? 0)
  await reachesChannel("began", alert?.subject)
  const told = inbox.received.flatMap(({ began }) => began).find(({ subject }) => subject === alert?.subject)
  assert.strictEqual(told?.name, kind.isNamedByOperator ? alert?.subject : undefined)

  await caused.end?.()
  if (kind.ends === "acknowledgement") {
    await pass(24 * 60 * 60_000)
    assert.isDefined(await find())
  }
  await eventually(`${kind.name} ends`, async () => {
    if (typeof kind.ends === "number") await pass(kind.ends)
    if (kind.ends === "acknowledgement") {
      await adminCall(inner(), "POST", "/api/v1/alerts/acknowledge", { kind: kind.name })
    }
    return await find() === undefined
  })
  await pass(settlingMillis)
  await reachesChannel("ended", alert?.subject)
}

it("each kind has a row", () => {
  const caused = new Set(parts.flatMap(({ causes }) => causes.map(({ kind }) => kind.name)))
  assert.deepStrictEqual([...alertKinds.keys()].filter((name) => !caused.has(name)), [])
})

for (const { causes, file } of parts) {
  describe(file, () => {
    for (const row of causes) {
      const applies = row.applies !== false && (isReleaseCheck || isAtLeast(row.kind.severity, "error"))
      it([row.kind.name, row.name ?? []].flat().join(": "), onlyIf(applies), () => see(row))
    }
  })
}
