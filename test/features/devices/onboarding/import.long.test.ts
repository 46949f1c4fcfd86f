// `emqttd ctl devices import`, and the line with which a new device connects.
import { afterEach, assert, it } from "@effect/vitest"
import { execFile } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { promisify } from "node:util"
import { isGenerated } from "../../../../src/access/authentication/passwords/PasswordHash.ts"
import {
  esphomeLines,
  mosquittoLine,
  tasmotaLines
} from "../../../../src/features/devices/dashboard/connectSettings.ts"
import { run } from "../../../cli/EmqttdProcess.ts"
import { runInProcess } from "../../../cli/runInProcess.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { fromToml } from "../../../support/fromToml.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"
import { programAt } from "../../../support/serverProcess.ts"

let inner: InnerBroker
afterEach(() => inner?.stop())

const withRules = `[authorization]\nsources = [{ type = "built_in" }, { type = "default" }]`

const start = async (toml = withRules) => {
  inner = await startInnerBroker(fromToml(`[authentication]\nlinks = ["users"]\n${toml}`, { "http.enabled": "false" }))
  const { dataDir } = inner.broker.services.settings.node
  const at = (name: string) => path.join(dataDir, name)
  const ctl = (file: string, ...flags: ReadonlyArray<string>) => {
    fs.writeFileSync(at("in.csv"), file)
    return runInProcess(["ctl", "devices", "import", at("in.csv"), ...flags, "--data", dataDir])
  }
  return { at, ctl, users: inner.broker.builtIn.users }
}

const login = (name: string, password: string, clientId = name) =>
  inner.connect(5, { clientId, username: name, password: Buffer.from(password) })

const mayPublish = async (name: string, topic: string) =>
  (await adminCall(inner, "GET", `/api/v1/rules/test?action=publish&topic=${topic}&user_name=${name}`)).body
    .allowed

it("adds users with their passwords, topics, tags and client ids", async () => {
  const { at, ctl, users } = await start()
  const rows = Array.from({ length: 600 }, (_, n) => `m${n};;hall;plant/m${n}/#;`)
  const file = ["name;password;tags;topics;client id", ...rows, "own;pencil;a,b;x/+;dev-1"].join("\n")
  assert.match(
    (await ctl(file, "--dry-run")).stdout,
    /^602 +add +own +given +dev-1 +a,b +x\/\+\ndry run: 601 to add, 0 to update, 0 to skip, 0 errors$/m
  )
  assert.deepStrictEqual([(await ctl(file)).code, users.size], [2, 0])
  const { code, stdout } = await ctl(file, "--output", at("out.csv"))
  assert.deepStrictEqual([code, stdout.split("\n")[0]], [0, "601 added, 0 updated, 0 skipped"])
  assert.strictEqual(fs.statSync(at("out.csv")).mode & 0o777, 0o600)
  const password = /^m599;(\w+)/m.exec(fs.readFileSync(at("out.csv"), "utf8"))?.[1] ?? ""
  await login("m599", password)
  await login("own", "pencil", "dev-1")
  assert.notInclude(JSON.stringify(inner.lines), password)
  assert.deepStrictEqual(["m0", "own"].map((name) => isGenerated(users.find(name)!.passwordHash)), [true, false])
  assert.strictEqual(users.find("own")?.clientId, "dev-1")
  const asked = [["m1", "plant/m1/a"], ["m1", "plant/m2/a"], ["own", "x/1"], ["own", "y"], ["other", "y"]] as const
  assert.deepStrictEqual(await Promise.all(asked.map(([name, topic]) => mayPublish(name, topic))), [
    true,
    false,
    true,
    false,
    true
  ])
  assert.strictEqual(inner.broker.builtIn.rules.size, 5)
  assert.deepStrictEqual((await adminCall(inner, "GET", "/api/v1/devices/dev-1")).body.tags, ["a", "b"])
})

it("changes nothing after an error, and an existing user only when asked", async () => {
  const { at, ctl, users } = await start()
  await ctl("name,password,topics\nold,pencil,a/#")
  await adminCall(inner, "PATCH", "/api/v1/users/old", { disabled: true })
  const before = users.find("old")
  const { code, stderr } = await ctl("name,topics\nnew,\nold,\nbad,a/#/b\nnew,", "--output", at("out.csv"))
  assert.deepStrictEqual([code, stderr.match(/(?<=in\.csv:)\d/g), users.size, fs.existsSync(at("out.csv"))], [
    2,
    ["3", "4", "5"],
    1,
    false
  ])
  const devices = [{ name: "new", password: "a" }, { name: "old", password: "b" }]
  assert.strictEqual((await adminCall(inner, "POST", "/api/v1/devices/import", { devices })).status, 409)
  assert.include((await ctl("name,password\nold,other", "--existing", "skip")).stdout, "1 skipped")
  assert.deepStrictEqual([users.size, users.find("old")], [1, before])
  await ctl("name,topics\nold,b/#", "--existing", "update")
  assert.deepInclude(users.find("old"), { isDisabled: true, passwordHash: before?.passwordHash })
  await adminCall(inner, "PATCH", "/api/v1/users/old", { disabled: false })
  assert.deepStrictEqual([await mayPublish("old", "a/1"), await mayPublish("old", "b/1")], [false, true])
})

it("shows a rare error among many others, and names the flag for users that exist", async () => {
  const { ctl } = await start()
  const file = ["name,password", ...Array.from({ length: 9 }, (_, n) => `m${n},x`)].join("\n")
  await ctl(file)
  const { stderr } = await ctl(`${file}\nnew,x `)
  assert.deepStrictEqual(stderr.match(/(?<=in\.csv:)\d+/g), ["2", "3", "4", "5", "6", "11"])
  assert.match(stderr, /4 more rows: this user exists already\n.*--existing skip/)
  assert.notInclude((await ctl("name,password\nnew,x ")).stderr, "--existing")
})

it("keeps in an update what the file leaves out, and warns before it binds a user", async () => {
  const { ctl, users } = await start()
  await adminCall(inner, "POST", "/api/v1/users", { name: "root", password: "x", superuser: true })
  await ctl("name,password,client_id,tags,note\na,x,dev-a,hall,old\nab,x,,,")
  const { stderr } = await ctl("name,password,display_name\na,y,Pump\nroot,y,", "--existing", "update")
  assert.deepStrictEqual([stderr, users.find("a")?.clientId, users.find("root")?.superuser], ["", "dev-a", true])
  await ctl("name,password\na,z", "--existing", "update")
  const { body } = await adminCall(inner, "GET", "/api/v1/devices/dev-a")
  assert.deepInclude(body, { display_name: "Pump", tags: ["hall"], note: "old" })
  const binding = await ctl("name,client_id\na,dev-a\nab,ab", "--existing", "update", "--dry-run")
  assert.include(binding.stderr, "This binds 1 existing user to")
  assert.include((await ctl("name,topics\nroot,a/#", "--existing", "update")).stderr, "is a superuser")
  assert.include((await ctl("name,password,client_id\nb,x,c\nc,x,")).stderr, "line 2 has the same client id")
  const exact = await adminCall(inner, "GET", "/api/v1/users?name=a")
  assert.deepStrictEqual(exact.body.users.map(({ name }) => name), ["a"])
})

it("gives the fast hash only to a marked password of the generated form, and bounds a request", async () => {
  const { ctl, users } = await start(`${withRules}\n[auth_users]\nmax_users = 4`)
  const form = "abcdefghijkmnpqrstuvwxyz23"
  const post = (devices) => adminCall(inner, "POST", "/api/v1/devices/import", { devices })
  await post([{ name: "a", password: form, generated: true }, { name: "b", password: "pencil", generated: true }])
  await ctl(`name,password\nc,${form}`)
  assert.deepStrictEqual([..."abc"].map((name) => isGenerated(users.find(name)!.passwordHash)), [true, false, false])
  const refusals = [["d", "e"], ["d", "d"], Array.from({ length: 501 }, (_, n) => `m${n}`)]
    .map(async (names) => (await post(names.map((name) => ({ name, password: form, generated: true })))).body.message)
  assert.match((await Promise.all(refusals)).join("\n"), /max_users.*\n.*repeated\n.*1 to 500/)
  assert.strictEqual(users.size, 3)
})

it("lets only one of two simultaneous imports add a user", async () => {
  await start()
  const both = ["x", "y"].map((password) =>
    adminCall(inner, "POST", "/api/v1/devices/import", { devices: [{ name: "a", password }] })
  )
  assert.sameMembers((await Promise.all(both)).map(({ status }) => status), [200, 409])
})

it("finds in a dry run what would stop the import, and prints no password", async () => {
  const { at, ctl } = await start(`${withRules}\nmax_built_in_rules = 2`)
  const errors = async (file: string, ...flags: ReadonlyArray<string>) =>
    (await ctl(file, "--dry-run", ...flags)).stderr
  assert.include(await errors("name,topics\na,x\nb,y"), "The topics need 3 access rules")
  assert.include(await errors("name\n../a", "--certificates", at("keys")), "a name for a certificate has")
  assert.include(await errors("name,topics\n+,%u/x"), "%u needs a name without")
  const { stdout } = await ctl("name,password\na,pencil\nb,", "--dry-run", "--json")
  assert.lengthOf(JSON.parse(stdout).rows, 2)
  assert.notInclude(stdout, "password")
  // Chosen passwords have slow hashes, so their batches are small.
  const file = btoa(["name,password", ...Array.from({ length: 11 }, (_, n) => `m${n},x`)].join("\n"))
  const { body } = await adminCall(inner, "POST", "/api/v1/devices/import/plan", { file })
  assert.strictEqual(body.rows.at(-1).batch, 1)
})

it("says if a new watch covers no device, or if nobody would be told", async () => {
  const { at, ctl } = await start()
  await ctl("name,password,tags\na,x,hall")
  const watch = async (tag: string) =>
    (await runInProcess(["ctl", "watches", "add", tag, "--tag", tag, "--offline-for", "1h", "--data", at("")])).stderr
  assert.match(await watch("hall"), /^emqttd: there is no channel.*\n$/)
  await adminCall(inner, "PATCH", "/api/v1/config", { set: { "channels.c.type": "mqtt", "channels.c.topic": "c" } })
  assert.match(await watch("hal"), /^emqttd: the watch covers no device yet.*\n$/)
})

it("adds no user if its password cannot be saved, or if its topics would have no effect", async () => {
  const { at, ctl, users } = await start("")
  assert.strictEqual((await ctl("name\na", "--output", at("missing/out.csv"))).code, 74)
  fs.writeFileSync(at("former.csv"), "secrets")
  assert.notStrictEqual((await ctl("name\na", "--output", at("former.csv"))).code, 0)
  assert.strictEqual(fs.readFileSync(at("former.csv"), "utf8"), "secrets")
  const { code, stderr } = await ctl("name,topics\na,a/#", "--output", at("out.csv"))
  assert.deepStrictEqual([code, users.size], [1, 0])
  assert.include(stderr, "The topics would have no effect")
  await ctl("name,topics\na,a/#", "--output", at("out.csv"), "--enable")
  assert.deepStrictEqual([users.size, await mayPublish("a", "b")], [1, false])
})

it("continues from its own output, with the same passwords, and issues the missing certificates", async () => {
  const { at, ctl, users } = await start()
  await ctl("name\na\nb", "--output", at("out.csv"), "--certificates", at("keys"))
  const output = fs.readFileSync(at("out.csv"), "utf8")
  users.remove("b")
  for (const name of ["b.key", "b.crt"]) fs.rmSync(at(`keys/${name}`))
  const flags = ["--existing", "skip", "--certificates", at("keys"), "--json", "--data", at("")]
  const { stdout } = await run(["ctl", "devices", "import", "-", ...flags], { input: output })
  assert.include(JSON.parse(stdout), { added: 1, skipped: 1, certificates: 1 })
  await login("b", /^b,(\w+)/m.exec(output)?.[1] ?? "")
  assert.isFalse(users.hasChosenPasswords)
  assert.deepStrictEqual(fs.readdirSync(at("keys")).sort(), ["a.crt", "a.key", "b.crt", "b.key"])
})

it.skipIf(programAt("mosquitto_pub") === undefined)("the line for mosquitto_pub works in a shell", async () => {
  await start()
  const device = { name: "it's $HOME", password: `-a "b"; \`c\``, client_id: "dev 1", topics: ["plant/%u/#"] }
  await adminCall(inner, "POST", "/api/v1/devices/import", { devices: [device, { name: "ann", password: "x" }] })
  const reader = await login("ann", "x")
  await reader.subscribe("#", 1)
  const server = { host: "127.0.0.1", port: inner.broker.addresses[0]?.port ?? 0, isTls: false, ca: undefined }
  await promisify(execFile)("sh", ["-c", mosquittoLine(server, device)])
  await reader.receive("publish", { topic: "plant/it's $HOME/test" })

  const withTls = { host: "h", port: 8883, isTls: true, ca: "A\nB\n" }
  assert.strictEqual(
    tasmotaLines(withTls, { name: "p1", password: "a;b" }),
    "Backlog MqttHost h; MqttPort 8883; SetOption103 1; SetOption132 1; Topic p1; MqttUser p1\nMqttPassword a;b"
  )
  // Tasmota resets a topic that equals the client id.
  assert.include(tasmotaLines(withTls, { name: "p1", client_id: "p1" }), "SetOption132 1; MqttClient p1; MqttUser p1")
  assert.include(
    esphomeLines(withTls, { name: "no", password: "007" }),
    `"no"\n  password: "007"\n  certificate_authority: |\n    A\n    B`
  )
})

const listRules = async () => (await adminCall(inner, "GET", "/api/v1/rules")).body

it("changes nothing if the same file comes again, and its dry run says so", async () => {
  const { ctl, users } = await start()
  const file = "name,password,client_id,topics,tags,display_name\na,one,,fleet/a/#,,\nb,two,b-1,fleet/b/#,hall,\n"
  await ctl(file)
  const [first] = await listRules()
  await adminCall(inner, "POST", "/api/v1/rules", {
    rule: { effect: "allow", topics: ["all/#"] },
    before: first.number
  })
  const [rules, user] = [await listRules(), users.find("a")]
  const dryRun = await ctl(file, "--existing", "update", "--dry-run")
  assert.match(dryRun.stdout, /TOPICS\ndry run: 0 to add, 0 to update, 2 unchanged/)
  assert.include((await ctl(file, "--existing", "update")).stdout, "0 added, 0 updated, 2 unchanged")
  // A program may send its devices without a plan.
  const devices = [{ name: "a", password: "one", topics: ["fleet/%u/#"] }]
  const { body } = await adminCall(inner, "POST", "/api/v1/devices/import", { devices, update: true })
  assert.deepInclude(body, { added: 0, updated: 0 })
  assert.deepStrictEqual(await listRules(), rules)
  assert.strictEqual(users.find("a"), user)
})

it("replaces changed topics in their place, and counts the subscriptions that they silence", async () => {
  const { ctl } = await start()
  const importWith = (topic: string, ...flags: Array<string>) =>
    ctl(`name,password,topics\na,one,${topic}\nb,two,t0/#\n`, "--existing", "update", ...flags)
  await importWith("t0/#")
  const [first] = await listRules()
  await adminCall(inner, "POST", "/api/v1/rules", {
    rule: { effect: "allow", topics: ["all/#"] },
    before: first.number
  })
  await (await login("a", "one")).subscribe("t0/x", 1)
  const { stdout } = await importWith("t1/#", "--dry-run")
  assert.match(
    stdout,
    /\n2 +update topics +a [^\n]*\nsilences 1 subscription [^\n]*\ndry run: 0 to add, 1 to update, 1 unch/
  )
  assert.match((await importWith("t1/#")).stdout, /1 updated, 1 unchanged\nsilences 1 subscription/)
  for (const topic of ["t2/#", "t3/#"]) await importWith(topic)
  assert.deepStrictEqual((await listRules()).map(({ rule }) => rule), [
    { effect: "allow", topics: ["all/#"] },
    { effect: "allow", user: "a", topics: ["t3/#"] },
    { effect: "allow", user: "b", topics: ["t0/#"] },
    { effect: "deny", user: ["a", "b"] }
  ])
})

it("deletes the values of emptied cells, but keeps a password and the columns that the file lacks", async () => {
  const { ctl, users } = await start()
  const head = "name,password,client_id,topics,tags,note\n"
  await ctl(`${head}a,one,a,fleet/#,hall,old\nb,two,b,fleet/#,hall,old\n`)
  await ctl("name\na\nb\n", "--existing", "update")
  assert.isFalse(await mayPublish("a", "other"))
  const emptied = `${head}a,,,,,\n`
  const { stderr, stdout } = await ctl(emptied, "--existing", "update", "--dry-run")
  assert.match(stdout, /update client_id,topics,note,tags +a/)
  assert.include(stderr, "deletes the limit on the topics of 1 user")
  await ctl(emptied, "--existing", "update")
  await login("a", "one", "another")
  assert.deepStrictEqual([await mayPublish("a", "other"), await mayPublish("b", "other")], [true, false])
  assert.deepInclude((await adminCall(inner, "GET", "/api/v1/devices/a")).body, { tags: [], note: "" })
  assert.strictEqual(users.find("b")?.clientId, "b")
  assert.include((await ctl(emptied, "--existing", "update")).stdout, "0 updated, 1 unchanged")
})
