// `authentication.takeover = "same_user"`: a client id belongs to the user whose session it is, now and after a restart.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { asUser, withLogins } from "../../support/logins.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

const kept = { sessionExpiryInterval: 3600 }
const tell = (clientId: string) => `told/${clientId}`

describe("same_user", () => {
  let inner: InnerBroker
  beforeAll(async () => {
    inner = await startInnerBroker(withLogins)
  })
  afterAll(() => inner.stop())

  const strangers: ReadonlyArray<readonly [what: string, username: string | undefined]> = [
    ["another user", "eve"],
    ["nobody", undefined],
    ["a user whose name looks like it", "ann\u0301"]
  ]
  for (const [index, [what, username]] of strangers.entries()) {
    for (const clean of [true, false]) {
      it(`${what} with a ${clean ? "clean" : "kept"} session: 0x85, or 2, and the client that is there stays`, async () => {
        const clientId = `there${index}${clean}`
        const owner = await inner.connect(5, { clientId, ...asUser("ann"), clean: false, properties: kept })
        await owner.subscribe(tell(clientId))
        for (const [version, code] of [[5, 0x85], [4, 2]] as const) {
          const stranger = await inner.open(version)
          stranger.sendConnect({ clientId, clean, ...asUser(username) })
          const connack = await stranger.receive("connack")
          assert.strictEqual(version === 5 ? connack.reasonCode : connack.returnCode, code)
          await stranger.expectClosed()
        }
        owner.send({ cmd: "publish", topic: tell(clientId), payload: "still here", qos: 0, dup: false, retain: false })
        await owner.receive("publish", { topic: tell(clientId) })
        await owner.disconnect()
        const back = await inner.connect(5, { clientId, ...asUser("ann"), clean: false })
        assert.isTrue(back.connack.sessionPresent)
        await back.disconnect()
      })
    }
  }

  it("the same user may, and who had no name may come back without one", async () => {
    for (const username of ["ann", undefined]) {
      const clientId = `same-${username ?? "none"}`
      const options = { clientId, clean: false, properties: kept, ...asUser(username) }
      const first = await inner.connect(5, options)
      const second = await inner.connect(5, options)
      assert.isTrue(second.connack.sessionPresent)
      assert.strictEqual((await first.receive("disconnect")).reasonCode, 0x8e)
      await second.disconnect()
    }
  })

  it("a client id whose session is over is free", async () => {
    const first = await inner.connect(5, { clientId: "free", ...asUser("ann") })
    await first.disconnect()
    const second = await inner.connect(5, { clientId: "free", ...asUser("eve") })
    await second.disconnect()
  })

  it("of two that come at once the first has it", async () => {
    const [ann, eve] = [await inner.open(5), await inner.open(5)]
    ann.sendConnect({ clientId: "race", ...asUser("ann") })
    eve.sendConnect({ clientId: "race", ...asUser("eve") })
    const codes = [(await ann.receive("connack")).reasonCode, (await eve.receive("connack")).reasonCode]
    assert.deepStrictEqual(codes.toSorted(), [0, 0x85])
    assert.isAbove(inner.broker.counters.takeovers_refused_total, 0)
  })
})

describe("same_user, after a restart", () => {
  it("what is pending for a user is delivered to that user alone", async () => {
    const broker = new DurableBroker(withLogins)
    await broker.start()
    const owner = await broker.connect(5, { clientId: "c", ...asUser("ann"), clean: false, properties: kept })
    await owner.subscribe("t", 1)
    await owner.disconnect()
    const other = await broker.connect(5, { clientId: "d" })
    await other.publish("t", "for ann", { qos: 1 })
    await broker.restart()
    for (const username of ["eve", undefined]) {
      const stranger = await broker.open(5)
      stranger.sendConnect({ clientId: "c", clean: false, ...asUser(username) })
      assert.strictEqual((await stranger.receive("connack")).reasonCode, 0x85)
      await stranger.expectClosed()
    }
    const back = await broker.connect(5, { clientId: "c", ...asUser("ann"), clean: false, properties: kept })
    assert.isTrue(back.connack.sessionPresent)
    assert.strictEqual(String((await back.receive("publish", { topic: "t" })).payload), "for ann")
    await broker.stop()
  })
})

describe("a broker that verifies no names", () => {
  it("a SUBSCRIBE of the client before, that comes late, gives the new one nothing", async () => {
    const inner = await startInnerBroker()
    await inner.connect(5, { clientId: "c", username: "ann", clean: false, properties: kept })
    const connection = inner.connection("c")
    const eve = await inner.connect(5, { clientId: "c", username: "eve", clean: false, properties: kept })
    const one = { qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const
    const packet = {
      _tag: "Subscribe",
      packetIdentifier: 1,
      subscriptionIdentifier: 0,
      userProperties: [],
      subscriptions: [{ ...one, topicFilter: "of/ann" }]
    } as const
    inner.session("c").command({ _tag: "Subscribe", connection, packet })
    await eve.subscribe("of/eve")
    assert.deepStrictEqual(inner.session("c").subscriptions?.topicFilters(), ["of/eve"])
    await inner.stop()
  })

  it("as the standard has it: who comes later has the client id", async () => {
    const inner = await startInnerBroker()
    const first = await inner.connect(5, { clientId: "c", username: "ann" })
    await inner.connect(5, { clientId: "c", username: "eve" })
    assert.strictEqual((await first.receive("disconnect")).reasonCode, 0x8e)
    await inner.stop()
  })
})
