// The conversion of the values of records to store format 4, and back for a node of 0.5.0.
import { assert, describe, expect, it } from "@effect/vitest"
import { accountKind } from "../../../src/access/accounts/Account.ts"
import { keyKind } from "../../../src/access/keys/ApiKeys.ts"
import { ruleKind } from "../../../src/access/rules/RuleDatabase.ts"
import { userKind } from "../../../src/access/users/User.ts"
import { formerRecord } from "../../../src/app/upgrade/formerRecord.ts"
import { decodeTaken, writeTaken } from "../../../src/broker/session/move/TakenDeliveries.ts"
import { newLogRow, readLog, readSegment, writeLog, writeSegment } from "../../../src/broker/stream/log/records.ts"
import { outboxEntry } from "../../../src/cluster/forward/outboxRecords.ts"
import { revisionOf } from "../../../src/config/stored/Revision.ts"
import { requesterOf } from "../../../src/features/receipts/Requester.ts"
import { decodeUsage } from "../../../src/features/tenants/usage/UsageRecord.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import type { RecordRow } from "../../../src/store/Engine.ts"
import { currentRecord } from "../../../src/store/migration/records/currentRecord.ts"
import { RecordWriter } from "../../../src/store/records/RecordWriter.ts"
import { released, releasedRecords } from "./releasedRecords.ts"

const textOf = ({ value }: RecordRow) => Buffer.from(value).toString()
const jsonOf = (row: RecordRow) => JSON.parse(textOf(row))
const rowOf = (kind: string, value: Uint8Array | string, key = "k") => ({ kind, key, value: Buffer.from(value) })

/** It also checks that the result is final, and that it returns from a store of format 3. */
const current = (row: RecordRow): RecordRow => {
  const result = currentRecord(row)!
  assert.deepStrictEqual([result.kind, result.key], [row.kind, row.key])
  assert.strictEqual(currentRecord(result), result)
  assert.deepStrictEqual(currentRecord(formerRecord(result)), result)
  return result
}

const assertUnchanged = (row: RecordRow) => assert.strictEqual(current(row), row)

describe.each(["0.4.0", "0.5.0"])("the access control of %s", (release) => {
  it.each(
    [
      [userKind, "ann", {}],
      [userKind, "bob", { isDisabled: true }],
      [userKind, "cy", { clientId: "c1" }],
      [userKind, "acme/dev", { tenant: "acme@1" }],
      [keyKind, "ops", { role: "viewer" }],
      [keyKind, "acme/backend", { role: "viewer", tenant: "acme@1" }],
      [accountKind, "acme/ann", { role: "viewer", tenant: "acme@1" }]
    ] as const
  )("keeps the limits of login %#, in the bytes that a node writes itself", ({ codec, name }, key, limits) => {
    const row = released(release, name, key)
    const entry = codec.decode(key, current(row).value)!
    const { clientId, isDisabled, role, tenant } = entry
    expect({ clientId, isDisabled, role, tenant }).toEqual(limits)
    const written = { ...row, value: codec.encode(entry) }
    assert.strictEqual(textOf(written), textOf(current(row)))
    assert.strictEqual(textOf(formerRecord(written)), textOf(row))
  })

  it("keeps an access rule with claims", () => {
    const { key, value } = current(released(release, "rule"))
    const { rule, table } = ruleKind.codec.decode(key, value)!
    assert.deepStrictEqual(table, { effect: "deny", action: "publish", topics: ["a/${claim:site}/#"] })
    assert.isDefined(rule.topics?.[0]?.levels)
  })

  it("loses the ban that stood for tenants, and no other", () => {
    assert.isNull(currentRecord(released(release, "ban", "tenants")))
    assert.isNull(currentRecord(released("0.5.0", "cluster_record", "ban\0tenants")))
    assertUnchanged({ ...released(release, "ban"), key: "client_id:tenants" })
    assertUnchanged(released("0.5.0", "cluster_record", "user\0bob"))
  })
})

describe("a record of a feature", () => {
  it("has the detail of a watched topic in a fourth column, and each topic once", () => {
    const old = released("0.5.0", "watched_topics")
    expect(jsonOf(current(old))).toEqual([
      ["t/1", "message", expect.any(Number), "2027-01-01T00:00:00Z"],
      ["t/2", "message", expect.any(Number)],
      ["$\0tele/a/LWT", "message", expect.any(Number), expect.objectContaining({ order: expect.any(Number) })]
    ])
    assert.deepStrictEqual(jsonOf(formerRecord(current(old))), jsonOf(old).filter(([topic]) => topic !== "t/1"))
    assertUnchanged(released("0.4.0", "watched_topics"))
  })

  it("has all lists of the watches", () => {
    const old = released("0.4.0", "watch_state")
    assert.deepStrictEqual(jsonOf(current(old)), { ...jsonOf(old), failed_devices: [], failed_topics: [], roster: [] })
    assertUnchanged(released("0.5.0", "watch_state"))
  })

  it("counts the payloads of a day without sizes of packets as its packets", () => {
    const { key, value } = current(released("0.4.0", "usage"))
    assert.include(decodeUsage(key, value), { bytes_in: 5, connects: 2, packet_bytes_in: 5, packet_bytes_out: 0 })
    assertUnchanged(released("0.5.0", "usage"))
  })

  it("publishes the outcomes of a receipt as its user, in its tenant", () => {
    const old = released("0.5.0", "receipt")
    const [receivers, [request, ...rest]] = jsonOf(current(old))
    const { mountpoint, subject } = requesterOf(request)
    assert.strictEqual(mountpoint, "tenants/acme/")
    assert.include(subject, { userName: "acme/dev", tenant: "acme@1", owner: "tenant acme@1", superuser: false })
    expect([receivers, [{ ...request, by: undefined }, ...rest]]).toEqual(jsonOf(old))
  })
})

describe("a record of a member", () => {
  const entryOf = (row: RecordRow) => {
    const names = { nameOf: String, numberOf: () => 7 }
    const entry = outboxEntry({ epoch: 1, sequence: 1 }, current(row).value, new TopicTable(), 0, names)!
    return { packet: entry.buffer.toString("latin1", 4), recipients: entry.recipients, stamp: entry.stamp }
  }
  const packet = "far/1\0\x01\0far"

  it("keeps the message of an outbox", () => {
    assert.deepStrictEqual(entryOf(released("0.3.0", "cluster_outbox")), { packet, recipients: [7], stamp: 1 })
    assertUnchanged(released("0.4.0", "cluster_outbox"))
  })

  it("keeps the message of an outbox in layout 1, which names no recipients", () => {
    const { value } = released("0.3.0", "cluster_outbox")
    const layout1 = `\x01${Buffer.from(value).toString("latin1", 1).replace("\x01\0\x0c\0\0\0n2@127.0.0.1", "")}`
    const row = rowOf("cluster_outbox", Buffer.from(layout1, "latin1"))
    assert.deepStrictEqual(entryOf(row), { packet, recipients: undefined, stamp: 1 })
  })

  it("identifies an unknown store with 0", () => {
    const old = released("0.3.0", "cluster_self")
    assert.deepStrictEqual(jsonOf(current(old)), { ...jsonOf(old), since: 0 })
    assertUnchanged(released("0.5.0", "cluster_self"))
  })

  it("has the time of a connection's will", () => {
    const whole = released("0.3.0", "cluster_client")
    assertUnchanged(whole)
    assert.deepStrictEqual(current({ ...whole, value: whole.value.subarray(0, -8) }), whole)
  })

  it("has the offset of the cluster's time as a number", () =>
    assert.strictEqual(textOf(current(rowOf("clock", "-1500 ms", "cluster"))), "-1500"))

  it("has taken ranges without remainders", () => {
    const notes = ["a", "ö"].map((node) => ({ descends: true, node, session: 2, sequence: 3 }))
    const to = new RecordWriter()
    to.text("c")
    writeTaken(to, notes)
    assert.deepStrictEqual(decodeTaken(current(rowOf("session_taken", to.written())).value), { clientId: "c", notes })
  })
})

describe("a record of a late build of 0.2.0", () => {
  it("is a revision that no merge brings back", () => {
    const whole = released("0.3.0", "settings_revision")
    assertUnchanged(whole)
    const old = JSON.stringify({ ...jsonOf(whole), lineage: undefined })
    const row = current({ ...whole, value: Buffer.from(old) })
    assert.deepStrictEqual({ ...jsonOf(row), lineage: jsonOf(whole).lineage }, jsonOf(whole))
    assert.deepInclude(revisionOf(row.key, row.value)!.lineage, { edits: new Map(), includes: [] })
  })

  it("is a log with an unknown clock", () => {
    const whole = released("0.3.0", "stream_log")
    assertUnchanged(whole)
    const { value } = current({ ...whole, value: whole.value.subarray(0, -33) })
    assert.deepStrictEqual(readLog(value), { ...readLog(whole.value), behind: NaN, runsEnd: 0 })
    const moved = newLogRow({ stream: "s", state: "closed", origin: "a@h", deletedUntil: 5 })
    assertUnchanged(rowOf("stream_log", writeLog(moved)))
    assert.deepStrictEqual(readLog(current(rowOf("stream_log", writeLog(moved).subarray(0, -8))).value), moved)
  })

  it.each([1, 2, 10, 11])("is a segment without its last %i bytes", (missing) => {
    const sizes = { first: 0, end: 300, blocks: 2, bytes: 70_000, firstTime: 1e12, lastTime: 2e12 }
    const segment = { ...sizes, previousEnd: 0, behind: NaN, isDated: true, gap: undefined }
    const { value } = current(rowOf("stream_segment", writeSegment(segment).subarray(0, -missing)))
    assert.deepStrictEqual(readSegment(0, value), segment)
  })
})

describe("a value that cannot be read", () => {
  const others = ["clock", "session_taken", "stream_segment"]
  const kinds = [...new Set([...releasedRecords.map(({ kind }) => kind), ...others])]

  it.each(["", "{", "null", "7", "[]", "[null,[1]]", "{}", '{"restricted":7}', "\x01\x02", "\u00ff".repeat(200)])(
    "stays as it is: %j",
    (text) => {
      for (const row of kinds.map((kind) => rowOf(kind, text))) assert.strictEqual(currentRecord(row), row)
    }
  )

  it("gets a final result, wherever it is cut", () => {
    for (const row of releasedRecords.filter((one) => currentRecord(one) !== null)) {
      for (let end = 0; end < row.value.length; end++) {
        const result = currentRecord({ ...row, value: row.value.subarray(0, end) })!
        assert.strictEqual(currentRecord(result), result)
      }
    }
  })
})
