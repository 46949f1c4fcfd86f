// The pages on history, the Raspberry Pi, backups and the store.
import { assert, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { expect } from "vitest"
import { missingPostgres, PostgresDatabase } from "../../../support/PostgresServer.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const publish = (payload: string) => `emqttd pub -u ann -P PASSWORD -q 1 -r -t a -m ${payload}`
const retained = "emqttd sub -u ann -P PASSWORD -t a -C 1"

it("history survives a kill, and is replayed, exported and deleted", canRunGuides, async () => {
  const guide = new Guide("docs/guides/history.md")
  await guide.run("Replay old messages")
  assert.match(await guide.run("Get the last messages with any MQTT client"), /home\/hall .*20\.5.*\n.*21\.5/)
  await guide.run("Delete the history")
  const exported = (name: string) => fs.readFileSync(path.join(guide.folder, name), "utf8").trim().split("\n")
  assert.deepStrictEqual(exported("week.csv").slice(1).map((row) => row.split(",")[1]), ["20.5", "21.5"])
  assert.deepStrictEqual(exported("week.jsonl").map((line) => JSON.parse(line).topic), ["home/hall", "home/hall"])
  const [stream] = JSON.parse(await guide.shell("emqttd ctl streams list --json")).streams
  assert.include(stream, { messages: 2, max_age_seconds: 90 * 86_400, max_bytes: 4 * 2 ** 30 })
  await guide.run()
  await guide.shell("emqttd ctl config set 'streams.home.filters=home/#'")
  assert.strictEqual(await guide.shell("emqttd ctl streams export home"), "")
})

it("a Raspberry Pi gathers writes, keeps acknowledged messages, and wants the password", canRunGuides, async () => {
  const guide = new Guide("docs/guides/raspberry-pi.md")
  assert.include(await guide.run(), "home/heating on")
  assert.include(await guide.shell("emqttd ctl config get store.gather"), "auto")
  await expect(guide.shell("emqttd pub -u ann -P wrong -t a -m b")).rejects.toThrow(/password/i)
  await guide.shell("emqttd pub -u ann -P PASSWORD -r -t a -m gathered")
  assert.include(await guide.shell(retained), "gathered")
  assert.include(await guide.shell(`emqttd\n${retained}`), "gathered")
})

it("a backup brings back its moment, also in another folder", canRunGuides, async () => {
  const guide = new Guide("docs/operate/backup.md")
  await guide.shell(`emqttd init --user ann\nemqttd\n${publish("before")}`)
  await guide.run("Restore a backup")
  await guide.shell(publish("after"))
  await guide.run("Back up a cluster")
  assert.strictEqual(await guide.shell(retained), "before\n")
  await guide.shell("emqttd --workers 2\nprints -2@ 'emqttd ctl cluster status'")
  await guide.run()
  assert.lengthOf(fs.readdirSync(path.join(guide.folder, "monday")), 1)
  await guide.shell("stop_broker\nemqttd store backup move.sqlite\nmkdir new\ncp emqttd.toml move.sqlite new\ncd new")
  await guide.shell("emqttd store restore move.sqlite\nemqttd")
  assert.strictEqual(await guide.shell(retained), "before\n")
})

it("a store is checked, and moves to PostgreSQL", canRunGuides, async (context) => {
  context.skip(missingPostgres !== undefined, missingPostgres)
  const database = PostgresDatabase.create()
  const guide = new Guide("docs/operate/store.md")
  await guide.shell(`emqttd init --user ann\nemqttd\n${publish("moved")}`)
  // The environment wins over the page's address, and leads to the socket of the test's server.
  await guide.shell(`export EMQTTD_STORE__URL='${database.url("emqttd")}'`)
  await guide.run()
  assert.strictEqual(await guide.shell(retained), "moved\n")
  assert.include(await guide.shell("emqttd store stats"), "postgres")
})
