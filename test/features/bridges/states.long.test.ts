// A bridge repeats retained values only where the other broker lacks them, and its status is 1 while it is connected.
import { describe, expect, it, onTestFinished } from "vitest"
import { bridgeSettings, publishesOf } from "../../support/bridgedBrokers.ts"
import { DurableBroker } from "../../support/durableBroker.ts"
import { eventually } from "../../support/eventually.ts"
import { Mosquitto, mosquittoMissing } from "../../support/Mosquitto.ts"
import { TestClient } from "../../support/TestClient.ts"
import { Relay } from "../../support/Relay.ts"
import { confirmed, retain, StateBrokers, valueOf } from "./support/StateBrokers.ts"

const arrives = (broker: DurableBroker, topic: string, value: string) =>
  eventually(`${topic} is "${value}"`, () => valueOf(broker, topic) === value)

/** Returns a function that says which messages the broker has published since this call. */
const watch = async (broker: DurableBroker) => {
  const client = await broker.connect(5)
  await client.subscribe("#", 0, { rh: 2 })
  return async () => (await publishesOf(client)).map(({ payload, topic }) => `${topic}=${payload}`).sort()
}

describe.each(["5", "3.1.1"] as const)("MQTT %s", (protocol) => {
  it("after a lost session, the far broker keeps its newer values and gets those that it lacks", async () => {
    const brokers = await StateBrokers.start({ protocol })
    const { far, near } = brokers
    for (const topic of ["out/newer", "out/lost", "both/newer", "both/lost"]) {
      await retain(near, topic, "1", 1)
      await arrives(far, topic, "1")
    }
    await confirmed(near)
    await brokers.loseSession()
    for (const direction of ["out", "both"]) await retain(far, `${direction}/newer`, "2", 1)
    for (const direction of ["out", "both"]) await retain(far, `${direction}/lost`, "", 1)
    // A far emqttd that has stayed up knows the marks of the deleted values.
    await brokers.restart(far)
    const [atFar, atNear] = [await watch(far), await watch(near)]
    await brokers.caughtUp()
    expect(await atFar()).toEqual(["both/lost=1", "out/lost=1"])
    expect(await atNear()).toEqual(["both/newer=2"])
  })

  it("a restart repeats no confirmed value over a newer one", async () => {
    const brokers = await StateBrokers.start({ protocol })
    const { far, near } = brokers
    await retain(near, "out/mode", "old")
    await arrives(far, "out/mode", "old")
    await confirmed(near)
    await retain(far, "out/mode", "new")
    await brokers.restart(near)
    await brokers.caughtUp()
    expect(valueOf(far, "out/mode")).toBe("new")
  })

  it("a change during the outage is not undone by the old value of the far broker", async () => {
    const brokers = await StateBrokers.start({ protocol })
    const { far, near } = brokers
    await retain(far, "both/door", "closed")
    await arrives(near, "both/door", "closed")
    await brokers.loseSession()
    await retain(near, "both/door", "open")
    await brokers.restart(near)
    const atNear = await watch(near)
    await brokers.caughtUp()
    expect(valueOf(far, "both/door")).toBe("open")
    expect(await atNear()).toEqual([])
  })

  it("a retained command that was executed and deleted does not come again, also after a restart", async () => {
    const brokers = await StateBrokers.start({ protocol })
    const { far, near } = brokers
    await retain(far, "in/command", "reboot", 1)
    await arrives(near, "in/command", "reboot")
    await retain(near, "in/command", "", 1)
    await brokers.loseSession()
    await brokers.caughtUp()
    await brokers.restart(near)
    await brokers.caughtUp()
    expect(valueOf(near, "in/command")).toBe("")
    await retain(far, "in/command", "reboot", 1)
    await arrives(near, "in/command", "reboot")
  })

  it("values that cross on a slow link end the same on both sides", async () => {
    const brokers = await StateBrokers.start({ protocol })
    const { far, link, near } = brokers
    link.stall()
    await retain(near, "both/light", "on")
    await retain(far, "both/light", "off")
    link.restore()
    await arrives(near, "both/light", "off")
    await brokers.caughtUp()
    expect([valueOf(near, "both/light"), valueOf(far, "both/light")]).toEqual(["off", "off"])
  })

  it.each(["out", "both"])("the status is 1 after a lost session, with status topics in %s/#", async (direction) => {
    const [localStatusTopic, remoteStatusTopic] = [`${direction}/local`, `${direction}/remote`]
    const brokers = await StateBrokers.start({ protocol, localStatusTopic, remoteStatusTopic })
    const { far, near } = brokers
    const states = () =>
      [near, far].map((one) => valueOf(one, localStatusTopic)).concat(valueOf(far, remoteStatusTopic))
    expect(states()).toEqual(["1", "1", "1"])
    await brokers.loseSession()
    await arrives(far, remoteStatusTopic, "0")
    await brokers.caughtUp()
    expect(states()).toEqual(["1", "1", "1"])
  })
})

it("a late 0 on a status topic is corrected", async () => {
  const brokers = await StateBrokers.start({ localStatusTopic: "local", remoteStatusTopic: "remote" })
  const { far, near } = brokers
  await retain(near, "local", "0")
  await arrives(near, "local", "1")
  await brokers.cut()
  await arrives(far, "remote", "0")
  brokers.link.restore()
  await arrives(far, "remote", "1")
  await retain(far, "remote", "0")
  await arrives(far, "remote", "1")
})

describe.skipIf(mosquittoMissing !== undefined)("with Mosquitto", () => {
  it.each([["5", false], ["5", true], ["3.1.1", false], ["3.1.1", true]] as const)(
    "both sides have the last values after an outage (MQTT %s, clean start: %s)",
    async (protocol, cleanStart) => {
      const mosquitto = await Mosquitto.start()
      const port = Number(new URL(mosquitto.addresses[0] ?? "").port)
      const link = await Relay.start(port)
      const topics = [{ filter: "out/#" }, { filter: "in/#", direction: "in" as const }]
      const bridges = [bridgeSettings("far", `mqtt://127.0.0.1:${link.port}`, topics, { protocol, cleanStart })]
      const near = await new DurableBroker((all) => ({ ...all, bridges })).start()
      const far = await (await TestClient.open(port, 5)).connect({ clientId: "far" })
      onTestFinished(async () => {
        far.drop()
        link.close()
        await near.stop()
        await mosquitto.stop()
      })
      for (const topic of ["in/door", "in/same"]) await far.publish(topic, "closed", { retain: true })
      for (const topic of ["out/door", "out/newer"]) await retain(near, topic, "closed")
      await arrives(near, "in/same", "closed")
      await confirmed(near)
      link.stall()
      await retain(near, "out/door", "open")
      link.refuse()
      for (const topic of ["in/door", "out/newer"]) await far.publish(topic, "open", { retain: true })
      const atNear = await watch(near)
      link.restore()
      await arrives(near, "in/door", "open")
      await confirmed(near)
      expect(await atNear()).toEqual(["in/door=open"])
      await far.subscribe("out/#")
      const atFar = (await publishesOf(far)).map(({ payload, topic }) => `${topic}=${payload}`).sort()
      expect(atFar).toEqual(["out/door=open", "out/newer=open"])
    }
  )
})
