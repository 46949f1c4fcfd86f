// The mistakes of people. The operator repairs each one as the manual says.
import mqtt from "mqtt"
import { setTimeout as delay } from "node:timers/promises"
import { assert } from "vitest"
import type { EntryPage } from "../../../src/features/deadLetters/api.ts"
import { missingAt } from "./count.ts"
import { recovered } from "./faults.ts"
import type { Installation } from "./Installation.ts"
import type { Machine } from "./Machine.ts"

/** A service starts clean while it has a queue. `meanwhile` gets the machine that has the dead letters. */
export const startCleanByMistake = async (site: Installation, meanwhile: (machine: Machine) => Promise<void>) => {
  const { cluster, credentials, diary, plant } = site
  const id = "ingest"
  diary.step(`${id} starts clean while it has a queue`)
  const wake = await plant.switchOff(id)
  const { client, id: publisher, qos } = plant.device("oven")
  const queued = Array.from({ length: 200 }, () => plant.record({ tenant: "", publisher, qos }, id))
  for (const message of queued) client.publish(message)
  await diary.until("its queue is stored", async () => {
    const { node } = await cluster.machineOf(id)
    const [session] = JSON.parse(await node.ctl("sessions", "list", "--prefix", id, "--json")).sessions
    return session.owed === queued.length ? [] : [JSON.stringify(session)]
  })
  const mistaken = await mqtt.connectAsync(`mqtt://127.0.0.1:${cluster.plain.port}`, {
    ...credentials.passwordOf("", id),
    clientId: id,
    protocolVersion: 5,
    properties: { sessionExpiryInterval: 86_400 }
  })
  await mistaken.subscribeAsync(id, { qos })
  await mistaken.endAsync()
  wake()

  const entry = async () => {
    let found: EntryPage["dead_letters"] = []
    await diary.until("the whole queue is listed as dead letters", async () => {
      found = (await cluster.json<EntryPage>(["dead-letters", "list", "--receiver", id])).dead_letters
      return found.length === 1 && found[0]!.messages === queued.length ? [] : [JSON.stringify(found)]
    })
    return found[0]!
  }
  const { node } = await entry()
  await meanwhile(cluster.machines.find(({ members }) => members.includes(node!))!)
  assert.isEmpty(plant.device(id).payloads)

  diary.step("the dead letters are sent again")
  // A long queue with QoS 2 is in doubt if the clean start has come while it moved. The count shows any duplicate.
  await cluster.ctl(["dead-letters", "resend", (await entry()).id, "--in-doubt", "--yes"])
  const { payloads } = plant.device(id)
  await diary.until("the dead letters arrive", () => payloads.length < queued.length ? [`${payloads.length}`] : [])
  assert.deepStrictEqual(payloads, queued.map(({ payload }) => payload))
}

/** An access rule denies the subscription of a device that has a queue. It misses only what is published meanwhile. */
export const denyByMistake = async (site: Installation, id: string, pauseMillis: number): Promise<void> => {
  const { cluster, diary, mailbox, plant } = site
  diary.step(`an access rule denies the subscription of ${id}`)
  const device = plant.device(id)
  const wake = await plant.switchOff(id)
  const queue = () => missingAt(device, plant.messages)
  await diary.until(`${id} has a queue`, () => queue().length < 20 ? [`${queue().length}`] : [])
  const queued = queue()
  // The messages that are on their way between the nodes reach the queue first.
  await plant.served()
  await cluster.ctl(["acl", "add", "deny", "subscribe", id, "--user", id, "--enable", "--yes"])
  wake()
  for (const wanted of ["subscription_withheld", "message_missed"]) {
    mailbox.expect(await cluster.untilAlert(wanted, ({ kind, subject }) => kind === wanted && subject === id))
  }
  await delay(pauseMillis)
  diary.step("the access rule is removed")
  await cluster.ctl(["acl", "remove", "1", "--yes"])
  await recovered(site)
  await diary.until(
    "the withheld messages arrive",
    () => missingAt({ ...device, owedFrom: 0 }, queued).map(({ payload }) => payload.slice(0, 80))
  )
}
