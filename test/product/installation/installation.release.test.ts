// One real installation, from the former release through the upgrade and all new features to its faults, and a
// restore.
// MINUTES is the time of the faults. It changes only the pauses and the number of rounds. SEED repeats the choices of the
// test, but not the timing.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { setTimeout as delay } from "node:timers/promises"
import { lastRelease } from "../../../scripts/bench/lastRelease.ts"
import { missingRecorder } from "../crash/RecordedDisk.ts"
import { onlyIf } from "../../support/applicable.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { missingHaProxy } from "../../support/HaProxy.ts"
import { missingKafka } from "../../support/Kafka.ts"
import { canMount } from "../../support/SmallDisk.ts"
import { missingSmtp } from "../../support/SmtpServer.ts"
import { cutPower, emptyBattery, fillDisk, loseDisk, unplugDevice } from "./faults.ts"
import { type Installation, makeInstallation } from "./Installation.ts"
import { denyByMistake, startCleanByMistake } from "./mistakes.ts"
import { restoreCluster } from "./restore.ts"
import { beginOn, switchOn, upgrade } from "./setUp.ts"
import { countMessages, untilNoAlert } from "./verdict.ts"

const minutes = Number(process.env["MINUTES"] || 30)
const seed = Number(process.env["SEED"] || 1)
if (!(minutes > 0) || !Number.isInteger(seed)) throw new Error("MINUTES must be above 0, and SEED a whole number")

const rounds = Math.ceil(minutes / 10)
/** The time that a fault goes on after the broker has noticed it: 45 s in a whole round. */
const pauseMillis = minutes / rounds * 4_500

const eventsOfRound = (site: Installation, round: number): ReadonlyArray<() => Promise<void>> => {
  const { cluster, credentials, gateway } = site
  const { machines } = cluster
  const machine = (offset: number) => machines[(round + offset) % machines.length]!
  return [
    () => unplugDevice(site, ["press (tenant acme)", "press", "press (tenant globex)"][round % 3]!),
    () => credentials.rotateClientCa(() => cutPower(site, [machine(2)], pauseMillis)),
    async () => fillDisk(site, await cluster.machineOf("archive"), pauseMillis),
    // It outlasts the 30 s for which clients wait for their sessions.
    async () => cutPower(site, [await cluster.machineOf("backend")], Math.max(pauseMillis, 40_000)),
    () => emptyBattery(site, gateway.sensors[(round + 1) % 3]!),
    () => fillDisk(site, machine(2), pauseMillis),
    () => credentials.rotateServerCa(() => cutPower(site, machines, pauseMillis))
  ]
}

const play = async (site: Installation): Promise<void> => {
  await beginOn(site, lastRelease())
  await upgrade(site)
  await switchOn(site)
  const wakeArchive = await site.plant.switchOff("archive")
  // Its queue becomes so large that it has to give way on a full disk.
  site.plant.sendPictures()
  await startCleanByMistake(site, (machine) => loseDisk(site, machine))
  const events = Array.from({ length: rounds }, (_, round) => eventsOfRound(site, round)).flat()
  const began = performance.now()
  for (const [index, event] of events.entries()) {
    await event()
    await delay(Math.max(0, began + (index + 1) / events.length * minutes * 60_000 - performance.now()))
  }
  await denyByMistake(site, "oven", pauseMillis)
  wakeArchive()
  site.plant.endRoaming()
  await Promise.all([countMessages(site), site.backups.verify(), site.commands.verify()])
  await restoreCluster(site)
  await Promise.all([site.mailbox.untilAllTold(), untilNoAlert(site)])
  assert.deepStrictEqual(site.cluster.crashes, [])
}

const options = { ...onlyIf(process.env["TEST_PART"] === "installation"), timeout: (minutes + 60) * 60_000 }

it(`seed ${seed}: each acknowledged message arrives, or a mail names its loss`, options, async ({ onTestFinished }) => {
  const withoutMount = canMount ? undefined : "the small disks need the right to mount"
  assert.isUndefined(withoutMount ?? missingHaProxy ?? missingKafka ?? missingSmtp ?? missingRecorder)
  const site = await makeInstallation(seed)
  onTestFinished(() => {
    const file = path.join(projectRoot, "dist", "installation", `${seed}.log`)
    fs.mkdirSync(path.dirname(file), { recursive: true })
    const lines = [...site.diary.lines, ...site.cluster.logLines].sort()
    fs.writeFileSync(file, [...lines, ...site.mailbox.mails.map((mail) => `MAIL ${mail}`)].join("\n"))
    process.stdout.write(`The log of the run is ${file}\n`)
  })
  await play(site)
})
