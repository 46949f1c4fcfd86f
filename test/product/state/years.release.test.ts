// A small machine lives through two years on a fast clock, with the default settings and 256 MiB of memory.
//
// The real load is a home on a disk of 1 GB. 60 devices send 26 MB a day: 90 % retained states with QoS 0, and 10 %
// events with QoS 1. A stream records them. An app subscribes to all of them with a random client id and a persistent
// session, and never returns. A historian returns twice a month. The power fails once a month.
//
// The 190 million messages are scaled down. Time, devices and memory are real, and these ratios are kept:
// - The disk and the bytes of the states are 1/128, so the stream takes about its real share of the disk.
// - The abandoned queues reach their limit for QoS 0, and their events want more than the disk has. For that, a long
//   topic filter makes each stored delivery as large as many real ones. No queue reaches a million messages.
// The messages of three days come in one burst, and the app starts once in that time. A power cut is a kill:
// test/product/crash/ covers writes that were not synced.
// The release check takes eight months. `make test-seeds` takes two years, and also half a year with 1 GB, a daily app
// and many more events. YEARS_DISK=real takes that load for two years.
import { execFile, spawn } from "node:child_process"
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { createInterface } from "node:readline"
import { promisify } from "node:util"
import { expect, it, onTestFinished } from "vitest"
import { threads } from "../../../scripts/release/threads.ts"
import { onlyIf } from "../../support/applicable.ts"
import { projectRoot, withBunDefaults } from "../../support/brokerCommand.ts"
import { hasManySeeds } from "../../support/manySeeds.ts"
import { canMount, SmallDisk } from "../../support/SmallDisk.ts"
import { TestClient } from "../../support/TestClient.ts"
import { publishMany, receiveAll } from "./publishMany.ts"
import type { Figures } from "./years/broker.ts"

const bun = path.join(projectRoot, "node_modules/.bin/bun")
const dayMillis = 86_400_000
const [roundsPerMonth, daysPerRound, devices] = [10, 3, 60]
/** The counts are those of one round. */
const scaled = { diskBytes: 1e9 / 128, apps: 1, events: 12, eventBytes: 2_000, filterBytes: 1_400 }
const real = { diskBytes: 1e9, apps: 3, events: 1_800, eventBytes: 100, filterBytes: 400 }
const runs = process.env["YEARS_DISK"] === "real"
  ? [{ ...real, months: 24 }]
  : hasManySeeds
  ? [{ ...scaled, months: 24 }, { ...real, months: 6 }]
  : [{ ...scaled, months: 8 }]
const [states, stateBytes, eventsAtOnce] = [110, 5_000, 30]
const memoryBytes = 256 * 2 ** 20
/** The first sessions expire after 90 days. */
const warmUpMonths = 4
const warningsOfDrops = ["abandoned_sessions", "dead_letters_displaced", "history_shortened", "session_expiring"]
const noise = randomBytes(stateBytes).toString("base64")
const historian = { clientId: "historian", clean: false, properties: { sessionExpiryInterval: 0xffff_ffff } }

const median = (values: ReadonlyArray<number>): number =>
  values.toSorted((one, other) => one - other)[values.length >> 1] ?? NaN

type Node = Awaited<ReturnType<typeof boot>>

/** A bundle starts several times as fast as the source, and needs less memory. */
const bundle = async (): Promise<string> => {
  const outdir = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-years-"))
  onTestFinished(() => fs.rmSync(outdir, { recursive: true }))
  const options = ["--target=bun", "--splitting", "--entry-naming=[name].js", `--outdir=${outdir}`]
  await promisify(execFile)(bun, ["build", ...options, "test/product/state/years/start.ts", ...threads], {
    cwd: projectRoot
  })
  return path.join(outdir, "start.js")
}

const boot = async (program: string, data: string, bootedAt: number) => {
  // Its memory is measured.
  const [command, ...args] = [...withBunDefaults, bun, program, data]
  const child = spawn(command, args, { env: { ...process.env, BOOTED_AT: String(bootedAt) } })
  const ended = once(child, "close")
  const cutPower = async () => void (child.kill("SIGKILL"), await ended)
  onTestFinished(cutPower)
  let log = ""
  child.stderr.setEncoding("utf8").on("data", (text) => log += text)
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const response = async () => JSON.parse((await lines.next()).value ?? expect.unreachable(`the broker ended: ${log}`))
  const ask = (line: string | number) => (child.stdin.write(`${line}\n`), response())
  const { memoryLimit, port } = await response()
  expect(memoryLimit).toBe(memoryBytes)
  const connect = async (version: 4 | 5, options: object) =>
    (await TestClient.open(port, version)).connect({ keepalive: 0, ...options })
  return { ask, connect, cutPower, log: () => log }
}

class Home {
  now = Date.now()
  private serial = 0
  /** The acknowledged events that the historian has not got yet. */
  private pending: Array<string> = []

  async liveMonth(node: Node, { apps, eventBytes, events, filterBytes }: typeof real): Promise<Figures> {
    const eventPrefix = `home/${"x".repeat(filterBytes)}`
    const clients = await Promise.all(
      Array.from({ length: devices }, (_, at) => node.connect(5, { clientId: `d${at}` }))
    )
    for (const [round, sender] of clients.slice(0, roundsPerMonth).entries()) {
      for (let started = 0; started < apps; started++) {
        const app = await node.connect(4, { clientId: `app-${randomBytes(8).toString("hex")}`, clean: false })
        for (const filter of [`${eventPrefix}/#`, "home/+/state"]) expect(await app.subscribe(filter, 1)).toBe(1)
        app.drop()
      }
      this.now = (await node.ask(daysPerRound * dayMillis)).now
      const reporting = [...clients.entries(), ...clients.entries()].slice(0, states)
      for (const [at, client] of reporting) {
        const state = { topic: `home/${at}/state`, payload: this.payload(stateBytes), retain: true }
        client.send({ cmd: "publish", qos: 0, dup: false, ...state })
      }
      await Promise.all(clients.map((client) => client.ping()))
      for (let left = events; left > 0; left -= eventsAtOnce) {
        const payloads = Array.from({ length: Math.min(left, eventsAtOnce) }, () => this.payload(eventBytes))
        expect(await publishMany(sender, `${eventPrefix}/${round}/event`, payloads), node.log()).toEqual(payloads)
        this.pending.push(...payloads)
      }
      // So messages wait for it during each power cut.
      if (round % 5 === 2) await this.returnOfHistorian(node)
    }
    return node.ask("figures")
  }

  async returnOfHistorian(node: Node): Promise<void> {
    const client = await node.connect(5, historian)
    if (this.serial === 0) await client.subscribe("home/+/+/event", 1)
    await receiveAll(client, this.pending.splice(0))
    await client.disconnect()
  }

  private payload(bytes: number): string {
    return `${this.serial++} ${noise}`.slice(0, bytes)
  }
}

it.for(runs)(
  "a small machine levels off in $months months",
  { ...onlyIf(canMount), timeout: 3_600_000 },
  async ({ months, ...load }) => {
    const { diskBytes } = load
    const disk = new SmallDisk(diskBytes)
    onTestFinished(() => disk.remove())
    const program = await bundle()
    const home = new Home()
    const history: Array<Figures & { readonly logBytes: number }> = []
    for (let month = 1; month <= months; month++) {
      const node = await boot(program, disk.directory, home.now + 60_000)
      if (month === 1) await home.returnOfHistorian(node)
      history.push({ ...await home.liveMonth(node, load), logBytes: node.log().length })
      await node.cutPower()
      expect(history.at(-1)?.alerts.filter((name) => !warningsOfDrops.includes(name))).toEqual([])
      expect(node.log()).not.toMatch(/level=error|refused/)
      if (month <= warmUpMonths) continue
      expect(node.log()).toMatch(/short of space, long queues/)
      expect(history.at(-1)?.alerts).toContain("abandoned_sessions")
    }

    // A measurement can include garbage. So the medians of the two halves after the warm-up are compared.
    const middle = (warmUpMonths + months) / 2
    const of = (name: Exclude<keyof typeof history[0], "alerts">, from = 0, to = months) =>
      history.slice(from, to).map((one) => one[name])
    for (const name of ["liveBytes", "logBytes", "sessions", "storeBytes"] as const) {
      expect(median(of(name, middle)), name).toBeLessThan(1.2 * median(of(name, warmUpMonths, middle)))
    }
    expect(Math.max(...of("usedMemory"))).toBeLessThan(memoryBytes)
    expect(Math.max(...of("logBytes"))).toBeLessThan(100_000)

    // Queues give way, so a full disk would hide a leak. Without the app and its sessions, the store has to shrink.
    const node = await boot(program, disk.directory, home.now + 100 * dayMillis)
    await home.returnOfHistorian(node)
    // The limit is in the broker's time, so a busy machine cannot reach it. A large store shrinks in many steps.
    const mostHours = 1_000 + diskBytes / 500_000
    for (let hours = 0;; hours++) {
      const { sessions, storeBytes } = await node.ask("figures")
      if (sessions === 1 && storeBytes < diskBytes / 4) break
      expect(hours, `hours with ${sessions} sessions and a store of ${storeBytes} bytes`).toBeLessThan(mostHours)
      await node.ask(3_600_000)
    }
  }
)
