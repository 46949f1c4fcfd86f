// Sessions that nobody resumes: deleting them by filter, and a changed `session.persistent_expiry`.
import { join } from "node:path"
import { afterEach, describe, expect, it } from "vitest"
import type { Settings } from "../../src/config/Settings.ts"
import { RecordReader } from "../../src/store/records/RecordReader.ts"
import { RecordWriter } from "../../src/store/records/RecordWriter.ts"
import { rowReaders, rowWriters } from "../../src/store/records/rows.ts"
import { runInProcess } from "../cli/runInProcess.ts"
import { adminCall } from "../support/adminCall.ts"
import { DurableBroker } from "../support/durableBroker.ts"
import { eventually } from "../support/eventually.ts"
import { fromToml } from "../support/fromToml.ts"
import { jumpClock } from "../support/jumpClock.ts"
import { slowDownEnds } from "../support/slowDownEnds.ts"

const day = 86_400_000
let node: DurableBroker
let persistentExpiryMillis: number
afterEach(() => node?.stop())

const start = async (millis: number) => {
  persistentExpiryMillis = millis
  node = await new DurableBroker((settings: Settings) => ({
    ...settings,
    log: { ...settings.log, level: "warning" },
    admin: { ...settings.admin, socket: join(settings.node.dataDir, "emqttd.sock") },
    session: { ...settings.session, persistentExpiryMillis }
  })).start()
}

const ctl = (words: string) =>
  runInProcess([
    "ctl",
    ...words.split(" "),
    "--socket",
    join(node.broker.services.settings.node.dataDir, "emqttd.sock")
  ])
const session = (clientId: string) => node.broker.sessions.get(clientId)!
const clientIds = () =>
  [...node.broker.sessions.ofClients()].filter((one) => !one.isFinished).map((one) => one.clientId)
const daysLeft = (id: string) => Math.round((session(id).expiresAt - node.broker.services.scheduler.refresh()) / day)
const warnings = () =>
  node.broker.services.log.lastLines.all.filter(({ message }) => message.startsWith("session expiry lowered"))

const leave = async (version: 4 | 5, clientId: string, options = {}) => {
  const client = await node.durable(version, clientId, options)
  await client.subscribe("news", 1)
  client.drop()
  await eventually("the session follows", () => !session(clientId).connected)
}

/** The scheduler's clock jumps, and the store continues it after a restart. */
const pass = (days: number) => {
  const { scheduler, journal } = node.broker.services
  jumpClock(node.broker, days * day)
  scheduler.refresh()
  journal.commits.force()
}

describe("ctl sessions delete", () => {
  it("counts and deletes by the time offline, also of sessions that never expire, across restarts", async () => {
    await start(Infinity)
    await leave(4, "old")
    await leave(5, "old-5", { properties: { sessionExpiryInterval: 30 * 86_400 } })
    await (await node.connect(4)).publish("news", "1", { qos: 1 })
    pass(8)
    await leave(4, "recent")
    await node.restart()
    await node.durable(4, "here")
    const dryRun = await ctl("sessions delete --offline-for 7d --dry-run --json")
    expect(JSON.parse(dryRun.stdout)).toMatchObject({ dry_run: true, sessions: 2, connected: 0, messages: 2 })
    expect(JSON.parse((await ctl("sessions list --offline-for 7d --json")).stdout).total).toBe(2)
    expect((await ctl("sessions delete --offline-for 7d")).stdout).toContain("deleted sessions: 2")
    await node.crash()
    expect(clientIds()).toEqual(["recent", "here"])
    expect((await adminCall(node, "GET", "/api/v1/log/audit")).body.entries).toMatchObject([
      { action: "sessions ended by the administrator", fields: { offline_for_seconds: "604800", sessions: "2" } }
    ])
  })

  it("deletes more sessions than one slice takes, and only those that match all filters", async () => {
    await start(day)
    for (let number = 0; number < 60; number++) await node.durable(4, `app-${number}`)
    await leave(4, "app-away")
    await node.durable(4, "meter")
    expect((await ctl("sessions delete --prefix app- --user nobody")).stdout).toContain("deleted sessions: 0")
    expect((await ctl("sessions delete --prefix app- --connected true")).stdout).toContain("60, connected: 60")
    expect(clientIds()).toEqual(["app-away", "meter"])
  })

  it("responds only when a busy node has counted and stored each deletion", async () => {
    await start(day)
    for (let number = 0; number < 60; number++) await node.durable(4, `app-${number}`)
    slowDownEnds(node.broker.sessions.ofClients())
    expect((await ctl("sessions delete --prefix app-")).stdout).toContain("deleted sessions: 60,")
    await node.crash()
    expect(clientIds()).toEqual([])
    expect((await adminCall(node, "GET", "/api/v1/log/audit")).body.entries).toMatchObject([
      { fields: { sessions: "60" } }
    ])
  })

  it("deletes nothing without a valid filter", async () => {
    await start(day)
    await leave(4, "meter")
    const wrong = [
      "--dry-run",
      "--offline-for 7",
      "--offline-for never",
      "--prefix ",
      "meter --user a"
    ]
    for (const words of wrong) expect((await ctl(`sessions delete ${words}`)).code, words).toBe(2)
    for (const query of ["", "prefix=", "offline_for_seconds=-1", "offline_for_seconds="]) {
      expect((await adminCall(node, "DELETE", `/api/v1/sessions?dry_run=false&${query}`)).status, query).toBe(400)
    }
    expect((await adminCall(node, "DELETE", "/api/v1/sessions?prefix=m&dryrun=true")).status).toBe(400)
    expect(clientIds()).toEqual(["meter"])
  })
})

describe("a changed session.persistent_expiry", () => {
  it.each([90 * day, Infinity])("counts from the start that lowers it from %d, and only for MQTT 3", async (former) => {
    await start(former)
    await leave(4, "three")
    await leave(5, "five", { properties: { sessionExpiryInterval: Math.min(former / 1000, 0xffff_ffff) } })
    pass(20)
    persistentExpiryMillis = 7 * day
    await node.restart()
    expect([daysLeft("three"), daysLeft("five")]).toEqual([7, former / day - 20])
    expect(warnings()).toMatchObject([{ fields: { sessions: 1, ends_in: "7d" } }])
    pass(3)
    await node.restart()
    expect([daysLeft("three"), warnings().length]).toEqual([4, 0])
    expect((await ctl("sessions delete --offline-for 22d --dry-run")).stdout).toContain("matching sessions: 2")
    pass(5)
    await eventually("the session follows", () => clientIds().length === 1)
  })

  it("applies without a restart, also to a connected client, and can be undone", async () => {
    node = await new DurableBroker(fromToml("", { "http.enabled": "false", "listeners.ws.enabled": "false" })).start()
    await leave(4, "away")
    pass(20)
    const client = await node.durable(4, "here")
    expect((await ctl("config set session.persistent_expiry=2d")).code).toBe(0)
    expect([daysLeft("away"), daysLeft("here")]).toEqual([2, Infinity])
    client.drop()
    await eventually("the session follows", () => daysLeft("here") === 2)
    await ctl("config set session.persistent_expiry=90d")
    expect([daysLeft("away"), daysLeft("here"), warnings().length]).toEqual([70, 90, 1])
  })

  it("leaves the sessions of an earlier version alone until it is lowered after the upgrade", async () => {
    await start(90 * day)
    await leave(4, "former")
    session("former").expirySetting = undefined
    session("former").save()
    persistentExpiryMillis = 7 * day
    await node.restart()
    expect(daysLeft("former")).toBe(90)
    persistentExpiryMillis = 2 * day
    await node.restart()
    expect(daysLeft("former")).toBe(2)
  })
})

it("a stored row keeps its terms beside its owner and the subject of its will", () => {
  const will = { packet: new Uint8Array([1]), delaySeconds: 0, dueAt: 1 }
  const wills = [null, will, { ...will, by: JSON.stringify([`a,0,0,0,0,0,0,0,0,0,0,"terms","`]) }]
  for (const will of wills) {
    for (const owner of [{}, { owner: "user a" }]) {
      for (const terms of [{ expirySetting: null }, { expirySetting: Infinity, leftAt: 5.5 }, { leftAt: 5 }]) {
        const row = {
          session: 1,
          clientId: "a",
          expiryMillis: 1,
          expiresAt: 2,
          connected: false,
          will,
          ...owner,
          ...terms
        }
        const to = new RecordWriter()
        rowWriters.session(to, row)
        expect(rowReaders.session(new RecordReader(to.finish()), 1)).toEqual(row)
      }
    }
  }
})
