// The rows of format 4 and their tagged fields, and their relation to the rows and frames of format 3.
import { assert, describe, it } from "@effect/vitest"
import { delayedChunk, formerDelayed, formerOutbox } from "../../src/app/upgrade/formerMessages.ts"
import { formerWriters } from "../../src/app/upgrade/formerRows.ts"
import { sessionPart } from "../../src/app/upgrade/formerSessionPart.ts"
import { decodeDelayed, encodeDelayed } from "../../src/broker/publish/delayed/DelayedMessage.ts"
import { Entry } from "../../src/cluster/forward/Entry.ts"
import { outboxValue } from "../../src/cluster/forward/outboxRecords.ts"
import { BodyWriter } from "../../src/cluster/frameBody.ts"
import { sessionFrame } from "../../src/cluster/sessions/sessionFrames.ts"
import { TopicTable } from "../../src/mqtt/TopicTable.ts"
import type { Changes, MessageFields } from "../../src/store/Engine.ts"
import { recordsIn } from "../../src/store/log/checksums.ts"
import {
  deliveryIn,
  messageIn,
  pendingBytesOf,
  writeDeliveryRecord,
  writeMessageRecord
} from "../../src/store/log/deliveryRecords.ts"
import { beginRecord, checksumSize, endRecord } from "../../src/store/log/LogRecord.ts"
import { packBatch } from "../../src/store/log/packBatch.ts"
import { mixedReaders } from "../../src/store/migration/mixedReaders.ts"
import { currentRecord } from "../../src/store/migration/records/currentRecord.ts"
import { boolean, bytes, Fields, number, orNull, text } from "../../src/store/records/fields.ts"
import { RecordReader } from "../../src/store/records/RecordReader.ts"
import { RecordWriter } from "../../src/store/records/RecordWriter.ts"
import {
  deliveryBytes,
  messageFields,
  readMessage,
  rowReaders,
  rowWriters,
  writeMessage
} from "../../src/store/records/rows.ts"
import { messageOf } from "../../src/store/storedMessage.ts"
import type { Random } from "../mqtt/generators.ts"
import { history } from "../product/property/histories.ts"
import { plain } from "../support/storeContent.ts"
import { changes, delivery, message, session, subscription } from "./rows.ts"

const written = (write: (to: RecordWriter) => void): Uint8Array => {
  const to = new RecordWriter(1)
  write(to)
  return to.finish()
}

/** Also checks that the reader takes exactly these bytes. */
const read = <A>(body: Uint8Array, take: (from: RecordReader) => A): A => {
  const from = new RecordReader(body)
  const value = take(from)
  assert.strictEqual(from.offset, body.length)
  return value
}

const assertSame = (found: unknown, expected: unknown) => assert.deepStrictEqual(plain(found), plain(expected))

const numbers = [0, 1, 127, 128, 255, 256, 2 ** 32, 2 ** 48 - 1, Number.MAX_SAFE_INTEGER, 2 ** 53, -1, 0.5, Infinity]
const texts = ["a", "größe \u{1F600}", `"owner",0]`, "x".repeat(127), "x".repeat(128), "ü".repeat(9_000)]
const id = { node: "emqttd@10.0.0.7", epoch: 1_799_167_739_544, sequence: 1_234_567 }
const attempts = { count: 1, reason: "timeout", mountLength: 0 } as const
const topics = new TopicTable()

/** A PUBLISH of MQTT 3.1.1 with QoS 1 to the topic "a". */
const publish = (payloadBytes: number) => {
  const head = written((to) => (to.uint8(0x32), to.varint(5 + payloadBytes)))
  return { shape: 2, packet: Buffer.concat([head, Buffer.from("\0\x01a\0\x01"), Buffer.alloc(payloadBytes, 7)]) }
}

const anySession = (random: Random) =>
  session(0, {
    clientId: random.one(texts),
    connected: random.chance(2),
    expiresAt: random.one(numbers),
    will: random.chance(2) ? null : {
      packet: random.bytes(random.one([0, 200])),
      delaySeconds: random.one(numbers),
      dueAt: random.one(numbers),
      by: random.maybe(() => JSON.stringify([random.one(texts), "tcp"]))
    },
    zone: random.maybe(() => random.one(texts)),
    userName: random.one([undefined, null, "", "ann"]),
    token: random.maybe(() => random.one(numbers.slice(1))),
    outdated: random.maybe(() => true),
    owner: random.maybe(() => `user ${random.one(texts)}`),
    reachesTenants: random.maybe(() => random.chance(2)),
    expirySetting: random.one([undefined, null, 0, 7_200_000, Infinity]),
    staleFrom: random.maybe(() => random.one(numbers)),
    leftAt: random.maybe(() => random.one(numbers))
  })

const anySubscription = (random: Random) =>
  subscription(0, random.one(texts), {
    qos: random.one([0, 1, 2]),
    noLocal: random.chance(2),
    retainAsPublished: random.chance(2),
    retainHandling: random.one([0, 1, 2]),
    subscriptionIdentifier: random.one([0, 268_435_455]),
    isAutomatic: random.maybe(() => true),
    bookmark: random.maybe(() => random.one(["", ...texts]))
  })

const anyDigest = (random: Random) => random.one([0, 1, 2, -1, 2 ** 31 - 1, -(2 ** 31), random.below(2 ** 32) | 0])

const anyMessage = (random: Random, others = [{}, { id }, { owner: `user ${random.one(texts)}` }]) =>
  message(3, {
    ...publish(random.one([0, 100, 20_000])),
    publisher: random.one(["", "two words", "größe"]),
    expiresAt: random.one([0, 1_700_000_060_123]),
    attempts: random.maybe(() => ({ ...attempts, count: random.below(300), mountLength: random.one([-1, 0, 200]) })),
    ...random.one(others)
  })

const size = { seeds: 10, steps: 30 }

describe("tagged fields", () => {
  const inner = new Fields({ text: [1, text], number: [300, orNull(number)] })
  const fields = new Fields({
    flag: [1, boolean],
    bytes: [2, bytes],
    number: [127, number],
    inner: [128, orNull(inner)]
  })

  history("each type comes back as it was written", (random) => () => {
    const row = {
      flag: random.maybe(() => random.chance(2)),
      bytes: random.maybe(() => random.bytes(random.one([0, 127, 128]))),
      number: random.maybe(() => random.one(numbers)),
      inner: random.one([undefined, null, {}, {
        text: random.one(["", ...texts]),
        number: random.one([null, ...numbers])
      }])
    }
    assertSame(read(written((to) => fields.append(to, row)), (from) => fields.readInto(from, {})), row)
  }, size)

  it("a tag is refused if it is 0 or in use, and a field that is cut off throws", () => {
    assert.throws(() => new Fields({ a: [0, text] }))
    assert.throws(() => new Fields({ a: [1, text], b: [1, text] }))
    const body = written((to) => fields.append(to, { bytes: new Uint8Array(9), inner: { text: "abc" } }))
    for (let end = 0; end < body.length; end++) {
      assert.throws(() => fields.readInto(new RecordReader(body.slice(0, end)), {}), RangeError)
    }
  })
})

describe("a field of a later release is skipped", () => {
  const unknown = written((to) => (to.varint(999), bytes.write(to, new Uint8Array(200))))
  /** `after` bytes follow the end of the fields. */
  const withUnknown = (body: Uint8Array, after = 0) =>
    Buffer.concat([body.subarray(0, -1 - after), unknown, body.subarray(-1 - after)])

  history("in a session, a subscription and an awaited PUBREL", (random) => () => {
    const rows = {
      session: anySession(random),
      subscription: anySubscription(random),
      awaitingPubrel: anyDigest(random)
    }
    for (const [kind, row] of Object.entries(rows)) {
      const body = withUnknown(written((to) => rowWriters[kind](to, row)))
      for (const readers of [rowReaders, mixedReaders]) {
        assertSame(read(body, (from) => kind === "awaitingPubrel" ? readers[kind](from) : readers[kind](from, 0)), row)
      }
    }
  }, size)

  it("within a field that has parts", () => {
    const later = new Fields({ id: [1, new Fields({ more: [9, text], node: [1, text] })], owner: [2, text] })
    const body = written((to) => later.append(to, { id: { more: "new", node: "n" }, owner: "key k" }))
    assertSame(read(body, (from) => messageFields.readInto(from, {})), { id: { node: "n" }, owner: "key k" })
  })

  it("in a retained and a delayed message", () => {
    const { message: _, ...row } = message(1, { ...publish(5), owner: "key k" })
    assertSame(read(withUnknown(written((to) => writeMessage(to, row)), 4 + row.packet.length), readMessage), row)
    const value = encodeDelayed({ dueAt: 5, message: messageOf(row, topics), by: "[]" })
    assertSame(encodeDelayed(decodeDelayed(withUnknown(value), topics)), value)
  })

  it("in a delivery, in its message and in a shared message", () => {
    const [row, stored] = [delivery(1, 2, 3), message(3, { id })]
    /** Puts bytes into a record, and corrects its size. */
    const changed = (write: (to: RecordWriter) => void, change: (body: Uint8Array) => Uint8Array) => {
      const [record] = recordsIn(written(write))
      const body = change(record.bytes.subarray(record.read().offset, -checksumSize))
      return recordsIn(written((to) => {
        const begun = beginRecord(to, record.operation, record.a, record.b)
        to.raw(body)
        endRecord(to, begun)
      }))[0]
    }
    const inMessage = (body: Uint8Array) => withUnknown(body, stored.packet.length)
    assertSame(messageIn(changed((to) => writeMessageRecord(to, stored), inMessage)), stored)
    // The exchange, the number, the flags and the filter stand before the fields of the delivery.
    const inDelivery = (body: Uint8Array) =>
      Buffer.concat([body.subarray(0, 7).with(2, 8), unknown, Uint8Array.of(0), body.subarray(7)])
    const record = changed((to) => writeDeliveryRecord(to, row, stored), (body) => inDelivery(inMessage(body)))
    assertSame(deliveryIn(record, undefined), { ...row, stored })
    assert.strictEqual(pendingBytesOf(record), deliveryBytes({ ...row, stored }))
  })
})

describe("rows of both formats", () => {
  history("each is read in the format that it has", (random) => () => {
    const rows = {
      session: anySession(random),
      subscription: anySubscription(random),
      awaitingPubrel: anyDigest(random)
    }
    const { message: _, ...content } = anyMessage(random)
    for (const writers of [rowWriters, formerWriters]) {
      for (const [kind, row] of Object.entries(rows)) {
        const take = (from) => kind === "awaitingPubrel" ? mixedReaders[kind](from) : mixedReaders[kind](from, 0)
        assertSame(read(written((to) => writers[kind](to, row)), take), row)
      }
      assertSame(
        mixedReaders.message(read(written((to) => writeMessage(to, writers.message(content))), readMessage)),
        content
      )
    }
  }, size)
})

const delayedRecord = (row, by?: string, crossed?: ReadonlyArray<string>) => ({
  kind: "delayed",
  key: "0myiy1vh400001gdd51z",
  value: encodeDelayed({ dueAt: 1_700_000_099_000, message: messageOf(row, topics), by, crossed })
})

const outboxRecord = (row, groups: ReadonlyArray<string>, recipients?: ReadonlyArray<number>) => {
  const target = { routes: false, groups, hops: 1 }
  const entry = new Entry({ epoch: 1, sequence: 1 }, messageOf(row, topics), target, 2, 0, null, recipients)
  entry.stamp = 77
  const names = { nameOf: String, numberOf: Number }
  return { kind: "cluster_outbox", key: "b@test 0001a2e6c1495a 00000000000001", value: outboxValue(entry, names) }
}

describe("what is translated for format 3 comes back unchanged", () => {
  history("the frame of a session", (random) => () => {
    const { session: _, ...row } = anySession(random)
    const awaitingPubrel = [1, 65_535].map((packetIdentifier) => ({ packetIdentifier, digest: anyDigest(random) }))
    const part = {
      clientId: "c",
      token: 5,
      session: 3,
      none: false,
      late: random.chance(2),
      last: random.chance(2),
      page: random.one([undefined, "partial", "last"]),
      head: random.chance(4) ? null : { row, awaitingPubrel, restored: 0, seen: [id], taken: [] },
      subscriptions: Array.from({ length: random.below(3) }, () => anySubscription(random)),
      deliveries: Array.from(
        { length: random.below(3) },
        (_, at) => ({ ...delivery(0, at, 3), stored: anyMessage(random) })
      )
    }
    const body = Uint8Array.from(sessionFrame(part, 0, 1_000).body)
    const former = sessionPart.outgoing(body)
    assertSame(sessionPart.incoming(former), body)
    if (part.head !== null) assert.notDeepEqual(plain(former), plain(body))
  }, size)

  history("a delayed message, in its record and in a frame", (random) => () => {
    const row = anyMessage(random, [{}, { owner: "user ann" }])
    const record = delayedRecord(row, random.maybe(() => "[null]"), random.maybe(() => ["a", "b"]))
    const former = formerDelayed(record)
    assert.strictEqual(former.value[0], 1)
    assertSame(currentRecord(former), record)
    assert.strictEqual(currentRecord(record), record)
    const frameOf = ({ key, value }) => new BodyWriter(64).text("id").float64(5).text(key).data(value).written()
    assertSame(delayedChunk.outgoing(frameOf(record)), frameOf(former))
    assertSame(delayedChunk.incoming(frameOf(former)), frameOf(record))
  }, size)

  history("the record of an outbox", (random) => () => {
    const row = anyMessage(random, [{}])
    const record = outboxRecord(row, random.one([[], ["$share/g/a"]]), random.one([undefined, [], [1, 2]]))
    const former = formerOutbox(record)
    assert.strictEqual(Buffer.from(former.value).includes("rule:$job "), row.attempts !== undefined)
    assertSame(currentRecord(former), record)
    assert.strictEqual(currentRecord(record), record)
  }, size)
})

describe("a stored message needs at most 5 % more bytes than in format 3", () => {
  const owner = "address 192.0.2.7"
  const queued = (fields: MessageFields, receivers = [1]) => (row) =>
    changes({ messages: [{ ...row, ...fields }], deliveries: receivers.map((one) => delivery(one, 1, 1)) })
  const cases: Record<string, (row) => Changes> = {
    "queued": queued({}),
    "queued in a cluster": queued({ id }),
    "queued in a new cluster": queued({ id: { ...id, sequence: 1 } }),
    "queued for two in a cluster": queued({ id }, [1, 2]),
    "as a job": queued({ attempts }),
    "as a job in an outbox": (row) => changes({ records: [outboxRecord({ ...row, attempts }, ["$share/g/a"])] }),
    "retained": (row) => changes({ retained: [{ topic: "a", message: { ...row, owner } }] }),
    "delayed": (row) =>
      changes({ records: [delayedRecord({ ...row, owner }, '[null,"tcp","192.0.2.7",null,false,""]')] })
  }
  const emptyBatch = packBatch(changes({}), 0).length

  it.each(Object.keys(cases))("%s", (title) => {
    for (const payloadBytes of [1, 10_000]) {
      const batch = cases[title](message(1, { ...publish(payloadBytes), publisher: "s" }))
      const [today, former] = [rowWriters, formerWriters].map((rows) => packBatch(batch, 0, rows).length - emptyBatch)
      assert.isAtMost(today / former, 1.05, `${today} and ${former} bytes`)
    }
  })
})
