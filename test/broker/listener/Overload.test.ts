// Which clients the node refuses and with which reason, and when an overload begins and ends.
import { assert, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import type { Settings } from "../../../src/config/Settings.ts"
import { Handshakes, Overload } from "../../../src/broker/listener/Overload.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import { networkKey } from "../../../src/base/platform/addresses.ts"
import type { MemoryLevel } from "../../../src/broker/session/memoryGuard.ts"

const setup = (overload: Partial<Settings["overload"]> = {}, serverReference = "") => {
  const lines: Array<string> = []
  const counters = new Counters()
  const memory = { level: "normal" as MemoryLevel }
  const limiter = new Overload({
    settings: {
      ...defaultSettings,
      connection: { ...defaultSettings.connection, serverReference },
      overload: { ...defaultSettings.overload, ...overload }
    },
    counters,
    log: new EventLog(
      (_, message, { limit, refused }) => lines.push(`${message}: ${limit} ${refused ?? ""}`),
      () => 0,
      0
    ),
    memoryLevel: () => memory.level
  })
  return { overload: limiter, counters, lines, memory }
}

describe("Overload", () => {
  it("connections: refuses only those above the limit", () => {
    const { overload } = setup({ maxConnections: 2 })
    overload.slots = 1
    assert.isUndefined(overload.checkLimits(0, "a"))
    overload.slots = 2
    assert.deepStrictEqual(overload.checkLimits(0, "a"), {
      reasonCode: 0x97,
      reason: "overload.max_connections reached",
      blame: "broker"
    })
    overload.slots = 1
    assert.isUndefined(overload.checkLimits(1, "a"))
  })

  it("unfinished handshakes: limited in all and for each network", () => {
    const { overload } = setup({ maxHandshakes: 3, maxHandshakesPerAddress: 2 })
    for (const connection of [{}, {}]) overload.handshakes.begin(connection, "a")
    assert.strictEqual(overload.checkLimits(0, "a")?.reason, "overload.max_handshakes_per_address reached")
    assert.isUndefined(overload.checkLimits(0, "b"))
    overload.handshakes.begin({}, "b")
    assert.strictEqual(overload.checkLimits(0, "b")?.reason, "overload.max_handshakes reached")
  })

  it("0 means no limit, and then addresses are not read", () => {
    const { overload } = setup({ maxConnections: 0, maxHandshakesPerAddress: 0 })
    overload.slots = 10_000_000
    assert.isUndefined(overload.checkLimits(0, ""))
    const socket = {
      get remoteAddress(): string {
        throw new Error("asked")
      }
    }
    assert.strictEqual(overload.networkOf(socket), "")
  })

  it("a limit is logged once, and ends ten seconds after it was last reached", () => {
    const { counters, overload, lines } = setup()
    for (const now of [0, 5_000, 9_000]) overload.refuse(now, "listeners.x.max_connections", 0x97)
    overload.tick(18_999, 0)
    assert.deepStrictEqual(overload.reachedLimits, [{ setting: "listeners.x.max_connections", since: 0, refused: 3 }])
    overload.tick(19_000, 0)
    assert.deepStrictEqual(overload.reachedLimits, [])
    assert.deepStrictEqual(lines, [
      "overload: new clients are refused: listeners.x.max_connections ",
      "overload ended: new clients are accepted: listeners.x.max_connections 3"
    ])
    assert.deepInclude(counters.snapshot(), { overload_entered_total: 1, overload_refused_total: 3 })
  })

  it("memory: refuses sockets only while it is critical, and counts as high for a second longer", () => {
    const { overload, memory } = setup()
    memory.level = "high"
    overload.tick(0, 0)
    assert.deepStrictEqual([overload.isMemoryHigh, overload.checkLimits(0, "a")], [true, undefined])
    memory.level = "critical"
    overload.tick(0, 0)
    assert.deepStrictEqual(overload.checkLimits(0, "a"), {
      reasonCode: 0x89,
      reason: "node.memory_high_watermark reached",
      blame: "broker"
    })
    memory.level = "normal"
    overload.tick(999, 0)
    assert.isTrue(overload.isMemoryHigh)
    overload.tick(1_000, 0)
    assert.deepStrictEqual([overload.isMemoryHigh, overload.checkLimits(1_000, "a")], [false, undefined])
  })

  it("event loop: repeated delays are an overload, but a single pause or a changed clock is not", () => {
    const { overload } = setup({ maxEventLoopLagMillis: 100 })
    overload.tick(0, 3_600_000)
    assert.isUndefined(overload.checkLimits(0, "a"))
    for (let tick = 1; tick < 10; tick++) overload.tick(tick, 0)
    overload.tick(10, -3_600_000)
    assert.isAtMost(overload.eventLoopLagMillis, 10)
    for (let tick = 11; tick < 14; tick++) overload.tick(tick, 200)
    assert.strictEqual(overload.checkLimits(14, "a")?.reason, "overload.max_event_loop_lag reached")
    const off = setup({ maxEventLoopLagMillis: 0 }).overload
    for (let tick = 0; tick < 100; tick++) off.tick(tick, 60_000)
    assert.isUndefined(off.checkLimits(100, "a"))
  })

  it("redirects clients to the server reference, but not those that are too fast themselves", () => {
    const reasonOf = (redirect: Settings["overload"]["redirect"], setting: string, reasonCode: number) =>
      setup({ redirect }, "b:1883").overload.refuse(0, setting, reasonCode).reasonCode
    assert.deepStrictEqual([
      reasonOf("use_another_server", "overload.max_connections", 0x97),
      reasonOf("server_moved", "overload.max_connections", 0x97),
      reasonOf("none", "overload.max_connections", 0x97),
      reasonOf("use_another_server", "listeners.tcp.max_connection_rate", 0x9f),
      reasonOf("use_another_server", "overload.max_handshakes_per_address", 0x97)
    ], [0x9c, 0x9d, 0x97, 0x9f, 0x97])
  })
})

describe("Handshakes", () => {
  it("counts unfinished handshakes by network, and each end once", () => {
    const handshakes = new Handshakes()
    const [first, second] = [{}, {}]
    handshakes.begin(first, "a")
    handshakes.begin(second, "a")
    handshakes.end(first)
    handshakes.end(first)
    assert.deepStrictEqual([handshakes.size, handshakes.from("a")], [1, 1])
    handshakes.end(second)
    assert.deepStrictEqual([handshakes.size, handshakes.from("a")], [0, 0])
  })

  it.each([
    ["192.0.2.1", "192.0.2.1"],
    ["::ffff:192.0.2.1", "192.0.2.1"],
    ["2001:db8::1", "2001:db8:0:0::/64"],
    ["2001:db8:0:0:1:2:3:4", "2001:db8:0:0::/64"],
    ["2001:DB8:0000:0001::9", "2001:db8:0:1::/64"],
    ["::1", "0:0:0:0::/64"],
    ["fe80::1%eth0", "fe80:0:0:0::/64"],
    ["1::", "1:0:0:0::/64"],
    ["", ""]
  ])("%s is of %s", (address, network) => assert.strictEqual(networkKey(address), network))
})
