// The file sink on the disk of the store.
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { MessageRulesService } from "../../../../src/features/messageRules/MessageRulesService.ts"
import { messageRuleDefaults } from "../../../../src/features/messageRules/settings/messageRules.ts"
import { onlyIf } from "../../../support/applicable.ts"
import { DurableBroker } from "../../../support/durableBroker.ts"
import { eventually } from "../../../support/eventually.ts"
import { sinkDefaults } from "../../../support/sinkDefaults.ts"
import { canMount, SmallDisk } from "../../../support/SmallDisk.ts"

const mebibyte = 1024 * 1024

it("results wait while the disk is short, and the store still takes messages", onlyIf(canMount), async () => {
  const disk = new SmallDisk(256 * mebibyte)
  const at = new DurableBroker((settings) => ({
    ...settings,
    node: { ...settings.node, dataDir: disk.directory },
    message_rules: [{
      ...messageRuleDefaults,
      name: "r",
      sql: `SELECT payload FROM "t"`,
      sink: "f",
      template: "${payload}"
    }],
    sinks: [{ ...sinkDefaults, name: "f", type: "file", path: "out", retryMinMillis: 100, retryMaxMillis: 100 }]
  }))
  onTestFinished(() => at.stop().finally(() => disk.remove()))
  await at.start()
  disk.fill()
  disk.free(24 * mebibyte)
  const status = () => at.broker.extensions.get(MessageRulesService)?.list()[0]
  const client = await at.connect(5)
  await client.publish("t", "1", { qos: 1 })
  await eventually("the sink waits", () => status()?.state === "troubled")
  await client.publish("t", "2", { qos: 1 })
  expect(status()).toMatchObject({ written: 0, stored: 2, reason: expect.stringContaining("the disk has only") })
  disk.free()
  await eventually("the results are written", () => status()?.written === 2)
  expect(readFileSync(join(disk.directory, "out"), "utf8")).toBe("1\n2\n")
})
