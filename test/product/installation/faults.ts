// The faults of a run. Each lasts until the broker has noticed it, and then for a pause. It ends when all clients are
// served and people can log in again.
import { setTimeout as delay } from "node:timers/promises"
import { tenants } from "./devices.ts"
import type { Installation } from "./Installation.ts"
import { Machine } from "./Machine.ts"

export const recovered = async ({ cluster, people, plant }: Installation): Promise<void> => {
  await cluster.start()
  await plant.served()
  await people.logIn(tenants["acme"]!.map(({ id }) => id))
}

/** The operator must hear of it if a client has got a new session. */
const outage = async ({ cluster, mailbox, plant }: Installation, run: () => Promise<void>): Promise<void> => {
  if (!await plant.through(run)) return
  mailbox.expect(await cluster.untilAlert("the new sessions", ({ kind }) => kind === "session_replaced"))
}

export const cutPower = (site: Installation, machines: ReadonlyArray<Machine>, pauseMillis: number) =>
  outage(site, async () => {
    const { cluster, diary, random } = site
    diary.step(`the power fails at ${machines.map(({ name }) => name).join(", ")}`)
    await Machine.cutPower(machines, random)
    if (machines.length < cluster.machines.length) {
      await cluster.untilAlert("the dead node", ({ kind }) => kind === "member_down")
    }
    await delay(pauseMillis)
    diary.step("the power is back")
    await recovered(site)
  })

/** The machine is installed anew, with its name and an empty disk. */
export const loseDisk = (site: Installation, machine: Machine) =>
  outage(site, async () => {
    const { cluster, diary } = site
    await cluster.replicated()
    diary.step(`${machine.name} loses its disk`)
    await machine.loseDisk()
    const deleteOldBackups = site.backups.ofLostDisk(machine)
    await cluster.untilAlert("the dead node", ({ kind }) => kind === "member_down")
    diary.step(`${machine.name} returns with an empty disk`)
    await recovered(site)
    deleteOldBackups()
  })

export const fillDisk = async (site: Installation, { disk, members, name }: Machine, pauseMillis: number) => {
  const { cluster, diary, mailbox } = site
  diary.step(`another program fills the disk of ${name}`)
  disk.keepFull()
  // A store that can drop a long queue does not get full.
  const kinds = ["store_full", "queue_evicted"]
  mailbox.expect(
    await cluster.untilAlert("the disk", ({ kind, node }) => kinds.includes(kind) && members.includes(node))
  )
  await delay(pauseMillis)
  diary.step("the disk has room again")
  disk.free()
  await recovered(site)
}

export const unplugDevice = async (site: Installation, name: string): Promise<void> => {
  const { cluster, diary, mailbox, plant } = site
  diary.step(`${name} is unplugged`)
  const plugIn = await plant.switchOff(name)
  mailbox.expect(await cluster.untilAlert(name, ({ kind, subject }) => kind === "device_missing" && subject === name))
  plugIn()
  await recovered(site)
}

export const emptyBattery = async ({ cluster, diary, gateway, mailbox }: Installation, sensor: string) => {
  diary.step(`the battery of ${sensor} is empty`)
  const replace = gateway.emptyBattery(sensor)
  mailbox.expect(
    await cluster.untilAlert(sensor, ({ kind, subject }) => kind === "device_missing" && subject === sensor)
  )
  replace()
}
