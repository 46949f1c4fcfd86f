// Green means that nobody is locked out, and strangers leave health green.
import { connect } from "node:tls"
import { describe, expect, it, onTestFinished } from "vitest"
import { maxRefused } from "../../../src/manage/clients/Lockouts.ts"
import { skip } from "./channels/Inbox.ts"
import { adminCall } from "../../support/adminCall.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { missingRedis, RedisServer } from "../../support/RedisServer.ts"
import type { ConnectOptions } from "../../support/TestClient.ts"
import type { Change } from "./Cause.ts"
import {
  addUser,
  alertsOf,
  behindProxy,
  connectFrom,
  leave,
  login,
  openFrom,
  refusedFrom,
  withUsers
} from "./logins.ts"

const [internet, lan, gateway] = ["203.0.113.7", "10.0.0.7", "172.17.0.1"]
const persistent = { clean: false, properties: { sessionExpiryInterval: 86_400 } }

const start = async (change: Change = withUsers()) => {
  const inner = await startInnerBroker(change)
  onTestFinished(inner.stop)
  return inner
}

/** Other alerts, such as a full disk, depend on the machine. */
const raised = async (inner: InnerBroker) =>
  (await alertsOf(inner)).alerts.filter(({ kind }) => /client|stranger|denied|untold|limit|se(tup|ttings)/.test(kind))

const kinds = async (inner: InnerBroker) =>
  (await raised(inner)).map(({ kind, severity }) => `${severity} ${kind}`).sort()

const messageOf = async (inner: InnerBroker, kind: string) =>
  (await raised(inner)).find((one) => one.kind === kind)?.message

/** Repeats something with pauses on the broker's clock. */
const repeat = async (inner: InnerBroker, times: number, pause: number, what: (turn: number) => Promise<unknown>) => {
  for (let turn = 0; turn < times; turn++) {
    if (turn > 0) skip(pause, inner)
    await what(turn)
  }
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)
const lockedOut = "error clients_locked_out"
const strangers = "info strangers_refused"

describe("devices that cannot log in", () => {
  it.each([["their own addresses", undefined], ["one NAT", gateway]])(
    "make one alert for 194 of 200 from %s, which ends when they get in",
    async (_, shared) => {
      const inner = await start()
      const password = await addUser(inner, "fleet")
      const addressOf = (at: number) => shared ?? `10.0.1.${at}`
      const getIn = (at: number) => connectFrom(inner, addressOf(at), login(`meter-${at}`, "fleet", password))
      await Promise.all([194, 195, 196, 197, 198, 199].map(getIn))
      await repeat(inner, 3, 6_000, async () => {
        for (const at of numbers(194)) await refusedFrom(inner, addressOf(at), login(`meter-${at}`, "fleet", "old"))
      })
      expect(await kinds(inner)).toEqual([lockedOut])
      expect((await alertsOf(inner)).health).toBe("degraded")
      expect(await messageOf(inner, "clients_locked_out")).toMatch(
        /^194 clients cannot connect: meter-0, meter-1, .* and 189 more\. Why: .*(wrong password)/
      )
      // Wrong passwords pause their address for a minute.
      if (shared !== undefined) return
      for (const at of numbers(194)) await getIn(at)
      expect(await kinds(inner)).toEqual([])
    }
  )

  it("count after a restart if they have a session, also on the internet, until they stop", async () => {
    const first = await start()
    await connectFrom(first, internet, { ...login("pump", "pump", await addUser(first, "pump")), ...persistent })
    await first.end()
    const inner = await start(() => withUsers()(first.broker.currentSettings))
    await repeat(inner, 3, 1_000, () => refusedFrom(inner, "203.0.113.8", login("pump", "pump", "old")))
    expect(await kinds(inner)).toEqual([lockedOut])
    skip(61_000, inner)
    expect(await kinds(inner)).toEqual([])
  })

  it("count at their first refusal if several known ones fail together", async () => {
    const inner = await start()
    const password = await addUser(inner, "fleet")
    for (const id of ["a", "b", "c"]) {
      await leave(inner, await connectFrom(inner, internet, login(id, "fleet", password)))
    }
    for (const id of ["a", "b"]) await refusedFrom(inner, internet, login(id, "fleet", "old"))
    expect(await kinds(inner)).toEqual([])
    await refusedFrom(inner, internet, login("c", "fleet", "old"))
    expect(await kinds(inner)).toEqual([lockedOut])
  })

  it("count with a new client id at each attempt", async () => {
    const inner = await start()
    await repeat(inner, 4, 30_000, (turn) => refusedFrom(inner, lan, login(`esp-${turn}`, "esp", "old")))
    expect(await messageOf(inner, "clients_locked_out")).toMatch(/^1 client cannot connect: one at 10\.0\.0\.7\./)
  })

  it("count at once if the broker is at fault", async () => {
    const inner = await start(behindProxy(`access.anonymous = 'anywhere'\noverload.max_connections = 1`))
    await connectFrom(inner, internet, { clientId: "first" })
    await refusedFrom(inner, lan, { clientId: "second" })
    expect(await messageOf(inner, "clients_locked_out")).toMatch(/^1 client .*second.*overload\.max_connections/)
  })

  it("count if their back end is down, and their tokens stay out of the alerts", async () => {
    const url = `http://127.0.0.1:${await freePort()}/`
    const inner = await start(behindProxy(`authentication.links = ["http"]\nauth_http.auth_req = "${url}"`))
    await repeat(inner, 3, 1_000, () => refusedFrom(inner, lan, login("pump", "A1_SESAME_0123456789", "x")))
    expect(await kinds(inner)).toEqual([lockedOut])
    expect(await messageOf(inner, "clients_locked_out")).toMatch(/^1 client cannot connect: pump\. .*user "A1_S…"/)
    expect(JSON.stringify(await alertsOf(inner))).not.toContain("SESAME")
  })

  it("count if their database refuses, whose words stay out of the alerts", async (context) => {
    context.skip(missingRedis !== undefined, missingRedis)
    const redis = await RedisServer.start()
    onTestFinished(() => redis.stop())
    const toml = `auth_redis = { url = "${redis.url()}", auth_cmd = "NOSUCH %u" }`
    const inner = await start(behindProxy(`authentication.links = ["redis"]\n${toml}`))
    await refusedFrom(inner, lan, login("pump", "A1_SESAME_0123456789", "x"))
    expect(inner.lines.join()).toMatch(/auth_cmd: ERR.*NOSUCH.*SESAME/)
    const all = JSON.stringify(await alertsOf(inner))
    expect(all).toContain("auth_cmd has failed")
    expect(all).not.toContain("SESAME")
  })

  it("count if the certificate of the listener has expired", async (context) => {
    context.skip(opensslMissing !== undefined, opensslMissing)
    const ca = certificates()
    ca.expired()
    const files = `certificate = "${ca.file("expired.crt")}", key = "${ca.file("server.key")}"`
    const inner = await start(fromToml(`listeners.ws.enabled = false\nlisteners.tcp = { type = "tls", ${files} }`))
    const port = inner.broker.addresses[0]?.port
    // Not every runtime tells the server why it leaves. This client fails in a way that all report.
    const socket = connect({
      host: "127.0.0.1",
      port,
      ca: ca.text("ca.crt"),
      maxVersion: "TLSv1.2",
      ciphers: "AES128-SHA"
    })
    socket.on("error", () => socket.destroy())
    await eventually("the handshake fails", () => inner.broker.counters.tls_handshakes_failed_total === 1)
    expect(await messageOf(inner, "clients_locked_out")).toMatch(/one at 127\.0\.0\.1.*TLS handshake failed/)
  })

  it("do not count once they are banned", async () => {
    const inner = await start()
    await adminCall(inner, "POST", "/api/v1/bans", { kind: "client_id", value: "old", reason: "", milliseconds: null })
    await repeat(inner, 4, 30_000, () => refusedFrom(inner, lan, login("old", "old", "old")))
    expect(await kinds(inner)).toEqual([strangers])
  })
})

describe("health stays ok", () => {
  it("at a default start, with port checks and a mistyped password", async () => {
    const inner = await start(fromToml("listeners.ws.port = 0"))
    await repeat(inner, 5, 30_000, async () => {
      const before = inner.broker.counters.connections_closed_total
      ;(await inner.open()).drop()
      await eventually("it is closed", () => inner.broker.counters.connections_closed_total > before)
    })
    expect(await kinds(inner)).toEqual([])
    const secured = await start()
    await leave(secured, await connectFrom(secured, lan, login("laptop", "anna", await addUser(secured, "anna"))))
    await refusedFrom(secured, lan, login("laptop", "anna", "typo"))
    expect(await kinds(secured)).toEqual([])
  })

  it.each<[string, string, (turn: number) => ConnectOptions]>([
    ["guesses for an absent device", internet, (turn) => login("away", "fleet", `guess ${turn}`)],
    ["guesses behind NAT", gateway, (turn) => login("away", "fleet", `guess ${turn}`)],
    ["one login again and again", internet, () => login("scanner", "fleet", "admin")],
    ["the same behind a NAT that devices use", gateway, () => login("scanner", "fleet", "admin")],
    ["the id of a connected device", gateway, () => login("here", "fleet", "admin")],
    ["many client ids", internet, (turn) => login(`meter-${turn % 4}`, "fleet", "admin")],
    ["scans behind NAT", "172.18.0.1", (turn) => ({ clientId: `scan-${turn}` })]
  ])("for a stranger with %s", async (_, address, optionsOf) => {
    const inner = await start()
    const password = await addUser(inner, "fleet")
    await leave(inner, await connectFrom(inner, gateway, { ...login("away", "fleet", password), ...persistent }))
    await connectFrom(inner, gateway, login("here", "fleet", password))
    await repeat(inner, 12, 10_000, (turn) => refusedFrom(inner, address, optionsOf(turn)))
    expect(await kinds(inner)).toEqual([strangers])
    const { concerns } = (await adminCall(inner, "GET", "/api/v1/attention")).body
    expect(concerns.filter(({ kind }: { kind: string }) => kind === "refused")).toMatchObject([
      { subject: address, severity: "info", message: expect.stringMatching(/^12 connections refused\. Last reason/) }
    ])
  })

  it("for a stranger who fills the queue of logins, until others are refused too", async () => {
    const inner = await start()
    const overload = (address: string) => {
      const { overload, services: { log, scheduler } } = inner.broker
      const { blame, reason } = overload.refuse(scheduler.now, "authentication.hashes_at_a_time", 0x89)
      log.history.recordByAddress("guess", address, { event: "refused", peer: `${address}:1`, blame, reason })
    }
    overload(internet)
    expect(await kinds(inner)).toEqual(["info address_limit"])
    for (const address of ["203.0.113.8", "203.0.113.9"]) overload(address)
    expect(await kinds(inner)).toEqual([lockedOut, "error limit_reached"])
  })

  it("for a stranger who does not speak MQTT", async () => {
    const inner = await start()
    await repeat(inner, 4, 30_000, async () => {
      const client = await openFrom(inner, gateway)
      client.send(Buffer.from("SSH-2.0\r\n"))
      await client.expectClosed()
    })
    expect(await kinds(inner)).toEqual([strangers])
  })

  it("for a sensor with a short deep sleep, unlike two programs at one address", async () => {
    const inner = await start(behindProxy("access.anonymous = 'anywhere'"))
    await repeat(inner, 8, 10_000, () => connectFrom(inner, lan, { clientId: "sensor" }))
    expect(await kinds(inner)).toEqual(["info clients_reconnecting"])
    await repeat(inner, 6, 0, () => connectFrom(inner, lan, { clientId: "twin" }))
    expect(await kinds(inner)).toContain("warning client_loop")
  })

  it("for a phone that replaces its dead connections", async () => {
    const inner = await start(behindProxy("access.anonymous = 'anywhere'"))
    await repeat(inner, 8, 35_000, () => connectFrom(inner, internet, { clientId: "phone" }))
    expect(await kinds(inner)).toEqual(["info clients_reconnecting"])
  })

  it("for an anonymous client on the internet that is denied or at its quota", async () => {
    const inner = await start(behindProxy("access.anonymous = 'anywhere'\nquotas.connections = 1"))
    const client = await connectFrom(inner, internet, { clientId: "one" }, 4)
    for (const _ of numbers(6)) await client.publish("$SYS/forbidden", "", { qos: 1 })
    await refusedFrom(inner, internet, { clientId: "two" })
    expect(await kinds(inner)).toEqual(["info harmless_limit"])
  })
})

describe("a wrong access rule", () => {
  it("makes one alert for subscribers that have got nothing", async () => {
    const inner = await start(behindProxy("access.anonymous = 'anywhere'"))
    const deny = async (clientId: string) => {
      const client = await connectFrom(inner, lan, { clientId })
      client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "$SYS/#", qos: 0 }] })
      await client.receive("suback", { granted: [0x87] })
      return client
    }
    const [first] = [await deny("a"), await deny("b")]
    expect(await kinds(inner)).toEqual([])
    await deny("c")
    skip(10 * 60_000, inner)
    expect(await messageOf(inner, "access_denied")).toMatch(/^3 clients cannot publish or subscribe: a, b, c\./)
    await first?.subscribe("t")
    expect(await kinds(inner)).toEqual([])
  })

  it("stays if MQTT 3 has acknowledged a denied message", async () => {
    const inner = await start(behindProxy("access.anonymous = 'anywhere'"))
    await (await connectFrom(inner, lan, { clientId: "meter" }, 4)).publish("$SYS/forbidden", "", { qos: 1 })
    skip(86_400_000, inner)
    expect(await raised(inner)).toMatchObject([{ subject: "meter", count: 1, needs_acknowledgement: true }])
  })
})

it("keeps a bounded number of refused clients", async () => {
  const { broker } = await start()
  const { history } = broker.services.log
  for (const at of numbers(maxRefused + 100)) {
    history.recordByAddress(`c${at}`, lan, { event: "refused", peer: `${lan}:1`, blame: "broker" })
  }
  expect(broker.recorders.troubles.lockouts.lockedOut(broker.services.scheduler.now)).toHaveLength(maxRefused)
})
