// A loopback address is no login once the broker has authentication, because the clients of a tunnel have one too.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { onTestFinished } from "vitest"
import { localLogins, sysReaders } from "../../src/app/upgrade/steps/localClients.ts"
import type { UpgradeStep } from "../../src/manage/upgrade/UpgradeStep.ts"
import { encodeRecord, neverSeen } from "../../src/features/devices/DeviceRecord.ts"
import { deviceRecordKind } from "../../src/store/StoredState.ts"
import { addUser, alertsOf, login } from "../features/alerts/logins.ts"
import { adminCall } from "../support/adminCall.ts"
import { eventually } from "../support/eventually.ts"
import { fromToml } from "../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../support/innerBroker.ts"
import type { ConnectOptions } from "../support/TestClient.ts"

const afterInit = `authentication.links = ["users", "anonymous"]\n`
const loopback = `access.anonymous = "loopback"\n`
const settingsOf = (toml: string) => fromToml(`http.enabled = false\nlisteners.ws.enabled = false\n${toml}`)

const start = async (toml = ""): Promise<InnerBroker> => {
  const inner = await startInnerBroker(settingsOf(toml))
  onTestFinished(inner.stop)
  return inner
}

const connackOf = async (inner: InnerBroker, options: ConnectOptions = {}) => {
  const client = await inner.open(5)
  client.sendConnect({ clientId: "visitor", ...options })
  return (await client.receive("connack")).reasonCode
}

const readsSys = async (inner: InnerBroker, options: ConnectOptions = {}): Promise<boolean> => {
  const client = await inner.connect(5, options)
  client.send({ cmd: "subscribe", messageId: 1, subscriptions: [{ topic: "$SYS/none", qos: 0 }] })
  return (await client.receive("suback")).granted[0] === 0
}

describe("a local client without a login", () => {
  it.each([
    ["", 0],
    [afterInit, 0x87],
    [`auth_scram.mechanisms = ["SCRAM-SHA-256"]`, 0x87],
    [`listeners.ws.authentication = ["users"]`, 0x87],
    [afterInit + loopback, 0],
    [`${afterInit}access.anonymous = "anywhere"`, 0]
  ])("with %j gets the reason code %i", async (toml, reasonCode) => {
    assert.strictEqual(await connackOf(await start(toml)), reasonCode)
  })

  it("is disconnected when users are enabled, and stays out after the last one is deleted", async () => {
    const inner = await start()
    const early = await inner.connect(5)
    await addUser(inner, "ann")
    const { change } = (await adminCall(inner, "GET", "/api/v1/activation/users")).body
    assert.isBelow((await adminCall(inner, "PATCH", "/api/v1/config", change)).status, 300)
    assert.strictEqual((await early.receive("disconnect")).reasonCode, 0x87)
    assert.isBelow((await adminCall(inner, "DELETE", "/api/v1/users/ann")).status, 300)
    assert.strictEqual(await connackOf(inner), 0x87)
  })

  it.each([["", true], [`access.anonymous = "nowhere"`, false]])("with %j raises an alert: %s", async (toml, is) => {
    const inner = await start(afterInit + toml)
    await connackOf(inner)
    await Effect.runPromise(inner.broker.monitor.look)
    assert.strictEqual((await alertsOf(inner)).alerts.some(({ kind }) => kind === "local_client_refused"), is)
  })
})

describe("the default access rules", () => {
  it.each([["", true], [afterInit + loopback, true], [`access.anonymous = "anywhere"`, false]])(
    "with %j give $SYS to a local client without a login: %s",
    async (toml, expected) => assert.strictEqual(await readsSys(await start(toml)), expected)
  )

  it.each([afterInit, afterInit + loopback])("with %j give $SYS to no local user", async (toml) => {
    const inner = await start(toml)
    for (const name of ["ann", "dashboard"]) {
      assert.isFalse(await readsSys(inner, login(name, name, await addUser(inner, name))))
    }
  })
})

describe("an upgrade", () => {
  const find = (step: UpgradeStep, { broker }: InnerBroker, toml: string) =>
    Effect.runPromise(
      step.find({ loaded: settingsOf(toml)(broker.currentSettings), store: broker.engine })
    )

  const putDevice = ({ broker }: InnerBroker, key: string, fields: Partial<typeof neverSeen>) => {
    const record = { ...neverSeen, address: "127.0.0.1", connected_at: 1, is_established: true, ...fields }
    broker.journal.putRecord(deviceRecordKind, key, encodeRecord(record, false))
  }

  it("asks about local clients only where the default has admitted them", async () => {
    const inner = await start()
    const unaffected = ["", `authentication.links = ["users"]`, `${afterInit}listeners.tcp.allow = ["10.0.0.0/8"]`]
    for (const toml of unaffected) assert.isUndefined(await find(localLogins, inner, toml), toml)
    const decision = await find(localLogins, inner, afterInit)
    assert.include(decision?.loss, "knows no such client")
    assert.lengthOf(decision?.choices ?? [], 2)
    for (const { line } of decision?.choices ?? []) assert.isUndefined(await find(localLogins, inner, afterInit + line))
  })

  it("names the local clients that have had no login", async () => {
    const inner = await start()
    putDevice(inner, "node-red", {})
    putDevice(inner, "with-user", { user_name: "ann" })
    putDevice(inner, "far", { address: "10.0.0.7" })
    await inner.connect(4, { clientId: "queue", clean: false })
    assert.match((await find(localLogins, inner, afterInit))?.loss ?? "", /without one: node-red, queue\.$/)
  })

  it("asks about the likely readers of $SYS, and each choice does what it says", async () => {
    const inner = await start(`${afterInit}authorization.sources = []`)
    putDevice(inner, "sensor", { user_name: "bob", message_at: 1 })
    putDevice(inner, "far", { user_name: "bob", address: "10.0.0.7" })
    putDevice(inner, "exporter", { user_name: "metrics" })
    putDevice(inner, "panel", { user_name: "dashboard", address: "10.0.0.7" })
    const client = await inner.connect(4, { ...login("logger", "ann", await addUser(inner, "ann")), clean: false })
    await client.subscribe("$SYS/none")
    assert.isUndefined(await find(sysReaders, inner, `${afterInit}authorization.sources = []`))
    await eventually("the step names them", async () => {
      return (await find(sysReaders, inner, afterInit))?.loss.endsWith("it: logger, exporter, panel.") === true
    })
    const results: Array<boolean> = []
    for (const { line } of (await find(sysReaders, inner, afterInit))?.choices ?? []) {
      assert.isUndefined(await find(sysReaders, inner, afterInit + line))
      const next = await start(afterInit + line)
      results.push(await readsSys(next, login("logger", "ann", await addUser(next, "ann"))))
    }
    assert.deepStrictEqual(results, [true, false])
  })

  it("does not ask about $SYS on a broker without authentication", async () => {
    const inner = await start()
    putDevice(inner, "exporter", {})
    await inner.connect(4, { clientId: "queue", clean: false })
    assert.isUndefined(await find(sysReaders, inner, ""))
    assert.include((await find(sysReaders, inner, `access.anonymous = "anywhere"`))?.loss, "exporter")
  })
})
