// What a connection makes of the PUBLISH and PUBREL packets of its client, with small fakes around it. Each packet goes
// in as bytes, and each ack comes out as bytes.
import { assert, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { LimitsSettings, Settings } from "../../../src/config/Settings.ts"
import { Incoming } from "../../../src/broker/connection/publish/Incoming.ts"
import { Ledger } from "../../../src/metrics/ledger/Ledger.ts"
import { ClientEvents } from "../../../src/metrics/ClientEvents.ts"
import { Observers } from "../../../src/metrics/Observers.ts"
import { FrameReader } from "../../../src/mqtt/FrameReader.ts"
import { Output } from "../../../src/mqtt/Output.ts"
import type { ProtocolVersion } from "../../../src/mqtt/Packet.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { Forward, type RemoteRoutes } from "../../../src/broker/router/RemoteRoutes.ts"
import { AwaitingPubrel } from "../../../src/broker/session/AwaitingPubrel.ts"
import { DigestBudget } from "../../../src/broker/session/DigestBudget.ts"
import { listenerMount, MountTranslation } from "../../../src/broker/session/mountpoint.ts"
import { fakePublish, SlowRules } from "../publish/fakes.ts"
import { publishBytes } from "../../support/packets.ts"

const names = new Map([[4, "PUBACK"], [5, "PUBREC"], [7, "PUBCOMP"]])

interface Options {
  readonly version?: ProtocolVersion
  readonly settings?: Partial<Settings>
  readonly limits?: Partial<LimitsSettings>
  readonly remote?: Partial<RemoteRoutes>
  /** The session outlives its connection: the store has its packet identifiers. */
  readonly durable?: boolean
  readonly mountpoint?: string
  /** The open exchanges of an earlier connection. */
  readonly session?: AwaitingPubrel
  readonly connectedAt?: number
}

const setUp = (options: Options = {}) => {
  const { connectedAt = 0, durable = false, limits, mountpoint = "", remote, session, settings, version = 5 } = options
  const parts = fakePublish({ remote })
  const { counters, journal, publish, steps } = parts
  const rules = new SlowRules()
  for (const topic of ["a", "b"]) rules.respond(topic)
  const log: Array<string> = []
  const written: Array<string> = []
  const output = new Output(1_024)
  const outlet = {
    arena: { output },
    append: (buffer: Buffer, start: number, end: number) => {
      const [header = 0, , high = 0, low = 0, reasonCode = 0] = buffer.subarray(start, end)
      const code = end - start > 4 ? ` ${reasonCode.toString(16)}` : ""
      written.push(`${names.get(header >> 4)} ${(high << 8) | low}${code}`)
    }
  }
  const topics = new TopicTable({ slots: 16, maximumBytes: 256 })
  const link = {
    translation: mountpoint === "" ? undefined : new MountTranslation(listenerMount(mountpoint, false), topics),
    ...{ version, outlet, mountpoint, sessionId: "c", subject: { userName: "u" }, asking: { permissions: rules } },
    connectedAt,
    wakes: 0,
    wake: () => void link.wakes++,
    waits: 0,
    next: () => {},
    awaitResults: (next: () => void) => {
      link.waits++
      link.next = next
    }
  }
  const awaitingPubrel = session ?? new AwaitingPubrel(
    durable ? { awaitingPubrel: () => journal.record() } as never : null,
    new DigestBudget(counters)
  )
  const services = {
    ...{ publish, counters, journal, topics },
    settings: { ...defaultSettings, ...settings },
    publishLimits: { maximumTopicAlias: 0, maximumTopicLevels: 10 },
    ledger: new Ledger(),
    observers: new Observers(),
    scheduler: { now: 1_000 },
    wheel: { schedule: () => ({ active: true }), cancel: () => {} },
    log: {
      warning: (text: string, { topic }: { readonly topic?: string }) => log.push(`${text} ${topic ?? ""}`),
      history: new ClientEvents({ clients: 1, events: 1, maxMemoryBytes: 1_000 }, () => 0)
    }
  }
  const incoming = new Incoming(
    services as never,
    { awaitingPubrel, owner: "" } as never,
    link as never,
    { ...defaultSettings.limits, ...limits }
  )
  const reader = new FrameReader(10_000)
  /** A PUBLISH of the client; a packet identifier makes it QoS 1, unless `qos` says otherwise. */
  const send = (topic: string, messageId?: number, qos = messageId === undefined ? 0 : 1, retain = false) => {
    const header = 0x30 | qos << 1 | (retain ? 1 : 0)
    reader.push(publishBytes(version, header, topic, messageId === undefined ? {} : { messageId }))
    assert.isTrue(reader.next())
    incoming.onPublish(reader)
  }
  const taken = () => written.splice(0)
  return { ...parts, awaitingPubrel, clock: services.scheduler, incoming, link, log, reader, rules, send, steps, taken }
}

describe("Incoming", () => {
  it("[MQTT-3.3.4-1] responds to QoS 0 with nothing, QoS 1 with PUBACK, QoS 2 with PUBREC and its PUBREL with PUBCOMP", () => {
    const { counters, incoming, send, steps, taken } = setUp()
    send("a")
    assert.deepStrictEqual(taken(), [])
    send("a", 1)
    send("b", 2, 2)
    incoming.onPubrel(2)
    assert.deepStrictEqual(taken(), ["PUBACK 1", "PUBREC 2", "PUBCOMP 2"])
    assert.deepStrictEqual(steps, ["router a", "router a", "router b"])
    const { messages_received_qos0_total, messages_received_qos1_total, messages_received_qos2_total } = counters
    assert.deepStrictEqual(
      [messages_received_qos0_total, messages_received_qos1_total, messages_received_qos2_total],
      [1, 1, 1]
    )
  })

  it("[MQTT-4.3.3-2] publishes a QoS 2 message once until its PUBREL, and acknowledges it each time", () => {
    const { counters, incoming, send, steps, taken } = setUp()
    send("a", 1, 2)
    send("a", 1, 2)
    assert.deepStrictEqual(steps.splice(0), ["router a"])
    assert.strictEqual(counters.messages_duplicate_total, 1)
    incoming.onPubrel(1)
    incoming.onPubrel(1)
    send("a", 1, 2)
    assert.deepStrictEqual(steps, ["router a"])
    assert.deepStrictEqual(taken(), ["PUBREC 1", "PUBREC 1", "PUBCOMP 1", "PUBCOMP 1", "PUBREC 1"])
  })

  it("the same message without DUP is new if it comes long after the CONNACK of a later connection", () => {
    const earlier = setUp()
    earlier.send("a", 1, 2)
    for (const [connectedAt, published] of [[999, []], [-20_000, ["router a"]]] as const) {
      const { send, steps } = setUp({ connectedAt, session: earlier.awaitingPubrel })
      send("a", 1, 2)
      assert.deepStrictEqual(steps, [...published])
    }
  })

  it("[MQTT-4.3.3-2] the time for which a slow store holds PUBCOMP is no pause of a client that repeats without DUP", () => {
    const earlier = setUp({ durable: true })
    earlier.send("a", 1, 2)
    earlier.send("b", 2, 2)
    const { clock, incoming, journal, send, steps, taken } = setUp({ session: earlier.awaitingPubrel })
    journal.record()
    incoming.onPubrel(1)
    clock.now += 60_000
    assert.deepStrictEqual(taken(), [])
    journal.commit()
    incoming.release()
    assert.deepStrictEqual(taken(), ["PUBCOMP 1"])
    send("b", 2, 2)
    assert.deepStrictEqual(steps, [])
  })

  it("an ack waits for the store where something was recorded, and those behind it wait with it", () => {
    const { incoming, journal, link, on, send, taken } = setUp()
    on.deliver = ({ topic }) => {
      if (topic === "a") journal.record()
    }
    send("b", 1)
    send("a", 2)
    send("b", 3)
    assert.deepStrictEqual(taken(), ["PUBACK 1"])
    journal.commit()
    assert.isAbove(link.wakes, 0)
    assert.isTrue(incoming.release())
    assert.deepStrictEqual(taken(), ["PUBACK 2", "PUBACK 3"])
    send("b", 4)
    assert.deepStrictEqual(taken(), ["PUBACK 4"])
  })

  it("PUBREC and PUBCOMP of a durable session wait until the store has the packet identifier, and its release", () => {
    const { incoming, journal, send, taken } = setUp({ durable: true })
    send("a", 1, 2)
    // A duplicate is acknowledged no earlier.
    send("a", 1, 2)
    assert.deepStrictEqual(taken(), [])
    journal.commit()
    incoming.release()
    assert.deepStrictEqual(taken(), ["PUBREC 1", "PUBREC 1"])
    incoming.onPubrel(1)
    assert.deepStrictEqual(taken(), [])
    journal.commit()
    incoming.release()
    assert.deepStrictEqual(taken(), ["PUBCOMP 1"])
  })

  it("an ack waits for the other nodes that get the message", () => {
    const forward = new Forward()
    forward.open = 1
    const { incoming, link, send, taken } = setUp({ remote: { publish: () => ({ receivers: 1, forward }) } })
    send("a", 1)
    assert.deepStrictEqual(taken(), [])
    forward.settle()
    assert.strictEqual(link.wakes, 1)
    incoming.release()
    assert.deepStrictEqual(taken(), ["PUBACK 1"])
  })

  it("a PUBLISH that waits for its access rules is handled again when they have responded, and counts once", () => {
    const { counters, link, rules, send, steps, taken } = setUp({
      limits: { messageRate: 1, messageBurst: 1, whenExceeded: "refuse" }
    })
    send("slow", 1, 2)
    assert.strictEqual(link.waits, 1)
    assert.deepStrictEqual([steps, taken()], [[], []])
    rules.respond("slow")
    link.next()
    assert.deepStrictEqual(steps, ["router slow"])
    assert.deepStrictEqual(taken(), ["PUBREC 1"])
    assert.strictEqual(counters.messages_received_qos2_total, 1)
    // The second message is above the rate, not the repeated first one.
    send("a", 2)
    assert.deepStrictEqual(taken(), ["PUBACK 2 97"])
    assert.strictEqual(counters.messages_rate_refused_total, 1)
    assert.strictEqual(link.waits, 1)
  })

  it("a denied PUBLISH gets 0x87, leaves its packet identifier free, and is in the log as the client wrote it", () => {
    const { awaitingPubrel, counters, log, rules, send, steps, taken } = setUp({ mountpoint: "m/" })
    rules.respond("no", false)
    send("no")
    send("no", 1)
    send("no", 2, 2)
    assert.deepStrictEqual(taken(), ["PUBACK 1 87", "PUBREC 2 87"])
    assert.strictEqual(awaitingPubrel.size, 0)
    assert.deepStrictEqual(steps, [])
    assert.strictEqual(counters.messages_denied_total, 3)
    assert.deepStrictEqual(log, Array(3).fill("message denied no"))
    send("a")
    assert.deepStrictEqual(steps, ["router m/a"])
  })

  it("a denied PUBLISH ends the connection where authorization.deny_action says so", () => {
    const authorization = { ...defaultSettings.authorization, denyAction: "disconnect" } as const
    const { rules, send } = setUp({ settings: { authorization } })
    rules.respond("no", false)
    assert.throws(() => send("no"), "not authorized to publish this")
  })

  it("[MQTT5-3.3.4-7] more open QoS 2 exchanges than allowed end the connection", () => {
    const connection = { ...defaultSettings.connection, receiveMaximum: 2 }
    const { incoming, send } = setUp({ settings: { connection } })
    send("a", 1, 2)
    send("a", 2, 2)
    incoming.onPubrel(1)
    send("a", 3, 2)
    assert.throws(() => send("a", 4, 2), "connection.receive_maximum")
  })

  it("while the store fails, the PUBREC of a durable session waits, because a refused message could arrive twice", () => {
    const { awaitingPubrel, incoming, journal, send, taken } = setUp({ durable: true })
    send("a", 1, 2)
    journal.failing = {}
    journal.wakeAll()
    assert.deepStrictEqual([incoming.release(), taken(), awaitingPubrel.size], [true, [], 1])
  })

  it("while the store fails, MQTT 5 clients are told, and clients of older versions have to go", () => {
    for (const version of [4, 5] as const) {
      const { awaitingPubrel, incoming, journal, on, send, taken } = setUp({ version })
      on.deliver = () => journal.record()
      send("a", 1, 2)
      // The duplicate gets the same ack as the first PUBLISH.
      send("a", 1, 2)
      journal.failing = {}
      journal.wakeAll()
      assert.strictEqual(incoming.release(), version === 5)
      assert.deepStrictEqual(taken(), version === 5 ? ["PUBREC 1 97", "PUBREC 1 97"] : [])
      assert.strictEqual(awaitingPubrel.size, version === 4 ? 1 : 0)
      // Refused before anything was recorded.
      send("b", 2, 1, true)
      assert.deepStrictEqual(taken(), version === 5 ? ["PUBACK 2 97"] : [])
      assert.strictEqual(incoming.release(), version === 5)
    }
  })

  it("a retained message cannot be withdrawn when the store fails, so its client has to go without a refusal", () => {
    const { incoming, journal, send, taken } = setUp()
    send("a", 1, 1, true)
    journal.failing = {}
    journal.wakeAll()
    assert.deepStrictEqual([incoming.release(), taken()], [false, []])
  })

  it("is not read while the store has no room, also where no ack waits", () => {
    const { counters, incoming, journal, send } = setUp()
    journal.admission.isFull = true
    send("a")
    assert.isFalse(incoming.isFull)
    send("a", undefined, 0, true)
    assert.isTrue(incoming.isFull)
    assert.strictEqual(counters.connections_held_total, 1)
    journal.admission.isFull = false
    incoming.release()
    assert.isFalse(incoming.isFull)
  })
})
