// The declarations of alerts are complete. test/links.test.ts checks that their links to the manual lead somewhere.
import { assert, it } from "@effect/vitest"
import { readdirSync } from "node:fs"
import { join } from "node:path"
import { alertChecks } from "../../../src/manage/health/alertChecks.ts"
import { upgradeStepOpen } from "../../../src/manage/upgrade/alerts.ts"
import { alertDeclarations, alertKinds } from "../../../src/app/alertKinds.ts"
import { type AlertKind, isAlertKind } from "../../../src/metrics/AlertKind.ts"
import { channelFailing, heartbeatFailing, mailRefused } from "../../../src/features/alerts/channels/alerts.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { features } from "../../../src/app/features.ts"

const kinds = alertDeclarations.filter(isAlertKind)

it("each kind has its own name and title", () => {
  assert.strictEqual(alertKinds.size, kinds.length)
  assert.strictEqual(new Set(kinds.map(({ title }) => title)).size, kinds.length)
  for (const { advice, manual, name, title } of kinds) {
    assert.match(name, /^[a-z][a-z\d]*(?:_[a-z\d]+)*$/)
    assert.match(title, /^[A-Z].*[^.]$/)
    assert.match(advice, /^[A-Z]/, name)
    assert.match(manual, /^docs\/\w+\/[\w-]+\.md(?:#[\w-]+)?$/)
  }
})

it("alertKinds.ts lists each file of declarations", async () => {
  const files = readdirSync(join(projectRoot, "src"), { recursive: true, encoding: "utf8" })
    .filter((file) => /(?:^|\/)alerts\.ts$/.test(file) && !/^(?:config\/sections|dashboard)\//.test(file))
  assert.isAbove(files.length, 5)
  for (const file of files) {
    for (const [name, declared] of Object.entries(await import(join(projectRoot, "src", file)))) {
      assert.isTrue(alertDeclarations.some((one) => one === declared), `${file}: ${name}`)
    }
  }
})

it("a kind that a check finds has one check, and no other kind has one", async () => {
  const ofFeatures: Array<AlertKind> = []
  for (const file of readdirSync(join(projectRoot, "src/features"), { recursive: true, encoding: "utf8" })) {
    if (!file.endsWith("/checks.ts")) continue
    const { checks, makeChecks } = await import(join(projectRoot, "src/features", file))
    ofFeatures.push(...(checks ?? makeChecks()).flatMap((check) => check.kinds))
  }
  // The channels and the heartbeat report their own state.
  ofFeatures.push(heartbeatFailing)
  const endedWhileOff = features.flatMap(({ extensions = [] }) => extensions).flatMap(({ whileOff }) =>
    whileOff?.ends ?? []
  )
  assert.sameMembers(endedWhileOff, ofFeatures)
  const checked = [...alertChecks().flatMap((check) => check.kinds), ...ofFeatures, channelFailing, mailRefused]
  // The start adds this check.
  checked.push(upgradeStepOpen)
  assert.sameMembers(
    checked.map(({ name }) => name),
    kinds.filter(({ ends }) => ends === "check").map(({ name }) => name)
  )
})

it("channels hear of a loss without a delay", () => {
  const early = kinds.filter(({ delayMillis = 0, ends }) => ends === "acknowledgement" && delayMillis > 0)
  assert.deepStrictEqual(early.map(({ name }) => name), [])
})
