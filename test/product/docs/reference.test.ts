// The handwritten lists of the reference agree with the source. test/product/docs/guides/interfaces.long.test.ts compares others
// with a running broker.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { connackReturnCode, ReasonCode, reasonName } from "../../../src/mqtt/ReasonCode.ts"
import { projectRoot } from "../../support/brokerCommand.ts"

const read = (file: string): string => fs.readFileSync(path.join(projectRoot, file), "utf8")
const found = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, first = ""]) => first)

const neverSent: ReadonlySet<number> = new Set([
  ReasonCode.DisconnectWithWillMessage,
  ReasonCode.ReAuthenticate,
  ReasonCode.PacketIdentifierInUse,
  ReasonCode.MessageRateTooHigh,
  ReasonCode.SubscriptionIdentifiersNotSupported
])

it("reason-codes.md has each code that the broker sends, with its name and its return code", () => {
  const rows = [...read("docs/reference/reason-codes.md").matchAll(/^\| (0x\w\w) \| (\d+) \| (.*?) \| (.*?) \|/gm)]
  const sent = [...new Set(Object.values(ReasonCode))].filter((code) => !neverSent.has(code))
  assert.deepStrictEqual(rows.map(([, hex]) => Number(hex)), sent)
  for (const [row, hex, decimal, name = "", older = ""] of rows) {
    assert.strictEqual(Number(decimal), Number(hex), row)
    assert.strictEqual(name.toLowerCase(), reasonName(Number(hex)).toLowerCase())
    if (older.startsWith("rc=")) assert.include(older, `rc=${connackReturnCode(Number(hex))}`, row)
  }
})

it("reason-codes.md names only settings that exist", () => {
  const settings = found(read("docs/reference/settings.md"), /^### (.*)/gm)
  assert.includeMembers(settings, found(read("docs/reference/reason-codes.md"), /`(\w+\.\w+)`/g))
})

it("metrics.md says what to do about each alert", () => {
  assert.sameMembers(
    found(read("docs/reference/metrics.md"), /`(Emqttd\w+)`/g),
    found(read("etc/observability/alerts.yml"), /- alert: (\w+)/g)
  )
})

it("monitor.md recommends only metrics that exist", () => {
  const [table = ""] = /^\| question \| metric \|[^#]*/m.exec(read("docs/operate/monitor.md")) ?? []
  assert.isNotEmpty(table)
  assert.includeMembers(found(read("docs/reference/metrics.md"), /^\| `emqttd_(\w+)/gm), found(table, /`(\w+)`/g))
})
