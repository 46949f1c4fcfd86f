// The replicated records on a link to a node of 0.5.0.
import { assert, it } from "@effect/vitest"
import { recordTranslations } from "../../../src/app/upgrade/formerRecordFrames.ts"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import { BodyReader, BodyWriter } from "../../../src/cluster/frameBody.ts"
import { bucketOf, winsOver } from "../../../src/cluster/replicas/Timestamps.ts"
import { currentRecord } from "../../../src/store/migration/records/currentRecord.ts"
import { released } from "../../store/migration/releasedRecords.ts"

const translations = new Map(recordTranslations)

const changes = (...rows: ReadonlyArray<{ kind: string; key: string; value?: Uint8Array }>): Buffer => {
  const to = new BodyWriter()
  for (const { key, kind, value } of rows) {
    to.uint64(2 ** 50).text("a@h").text(`${kind}\0${key}`).uint8(value === undefined ? 0 : 1)
    if (value !== undefined) to.data(value)
  }
  return Buffer.from(to.written())
}

it("changes keep their timestamps, and each node gets the values that it can read", () => {
  const { incoming, outgoing } = translations.get(FrameKind.RecordDelta)!
  const old = [released("0.5.0", "user", "bob"), released("0.5.0", "api_key", "acme/backend")]
  const deletion = { kind: "user", key: "gone" }
  const current = changes(...old.map((row) => currentRecord(row)!), deletion)
  assert.deepStrictEqual(incoming(changes(released("0.5.0", "ban"), ...old, deletion)), current)
  assert.deepStrictEqual(outgoing(current), changes(...old, deletion))
})

it("the peer takes its ban for tenants as delivered", () => {
  const { outgoing } = translations.get(FrameKind.RecordRequest)!
  const bucket = bucketOf("ban\0tenants")
  const from = new BodyReader(Buffer.from(outgoing(Uint8Array.of(bucket))))
  assert.deepStrictEqual([from.uint8(), from.text()], [bucket, "ban\0tenants"])
  assert.isTrue(winsOver({ time: from.uint64(), node: from.text() }, { time: 2 ** 52, node: "z" }))
  assert.deepStrictEqual(outgoing(Uint8Array.of(bucket ^ 1)), Uint8Array.of(bucket ^ 1))
})
