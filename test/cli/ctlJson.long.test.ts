// With --json, the lists of `emqttd ctl` share one format, and so do its errors.
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { readFileSync, statSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

let broker
beforeAll(async () => {
  broker = await startBroker()
})
afterAll(() => broker.stop())

const argsOf = (
  words: string
) => ["ctl", ...words.replace("URL", broker.url).split(" "), "--json", "--data", join(broker.folder, "data")]
const ctl = (words: string) => runInProcess(argsOf(words))
const asProcess = (words: string) => run(argsOf(words), { cwd: broker.folder })

it.each([
  ["clients kick nobody", 1, "NotFound", /nobody/],
  ["keys list --after x", 1, "Invalid", /^after: expected/],
  ["keys add a --for soon", 2, "Invalid", /^--for soon/],
  ["clients list --sort size", 2, "Invalid", /--sort.*\nTry 'emqttd ctl clients list --help'/],
  ["nothing", 2, "Invalid", /^Unknown subcommand/],
  ["status --url URL --key a:b", 1, "Unauthorized", /keys add/],
  ["status --socket missing.sock", 69, "Unavailable", /^no node responds/]
])("%s prints its error as JSON on stderr", async (words, exitCode, tag, text) => {
  const { code, stderr, stdout } = await ctl(words)
  const { _tag, message } = JSON.parse(stderr)
  assert.deepStrictEqual([code, stdout, _tag], [exitCode, "", tag])
  assert.match(message, text)
})

it("keys come in pages", async () => {
  for (const name of ["c", "a"]) await broker.api("POST", "keys", { name })
  const first = JSON.parse((await asProcess("keys list --limit 2")).stdout)
  assert.deepStrictEqual(first.keys.map(({ from, name }) => [name, from]), [["a", "store"], ["backend", "file"]])
  const { keys, next, total } = await broker.api("GET", `keys?after=${first.next}`)
  assert.deepStrictEqual([keys.map(({ name }) => name), next, total], [["c"], null, 3])
})

it("bans come in pages, the oldest first, and can be searched", async () => {
  for (const [kind, value] of [["user_name", "meter-1"], ["client_id", "meter-1"], ["client_id", "lamp"]]) {
    await broker.api("POST", "bans", { kind, value, reason: "", milliseconds: null })
  }
  const list = async (flags: string) => JSON.parse((await ctl(`bans list ${flags}`)).stdout)
  const first = await list("--limit 2")
  const rest = await list(`--after ${first.next}`)
  const all = [...first.bans, ...rest.bans]
  assert.deepStrictEqual([first.total, first.bans.length, rest.next], [3, 2, null])
  assert.sameMembers(all.map(({ kind, value }) => `${kind} ${value}`), [
    "user_name meter-1",
    "client_id meter-1",
    "client_id lamp"
  ])
  assert.deepStrictEqual(all, all.toSorted((one, other) => one.since - other.since))
  const valuesOf = async (flags: string) => (await list(flags)).bans.map(({ value }) => value)
  assert.deepStrictEqual(await valuesOf("--sort value"), ["lamp", "meter-1", "meter-1"])
  assert.deepStrictEqual(await valuesOf("--prefix la"), ["lamp"])
})

it("diagnostics writes a new file that only its user can read, and follows no link", async () => {
  const [other, report] = [join(broker.folder, "other"), join(broker.folder, "emqttd-diagnostics.json")]
  writeFileSync(other, "precious")
  symlinkSync(other, report)
  const { code, stderr } = await asProcess("diagnostics")
  assert.strictEqual(readFileSync(other, "utf8"), "precious")
  assert.strictEqual(code, 74)
  assert.include(JSON.parse(stderr).message, "it exists already")
  assert.strictEqual((await asProcess("diagnostics new.json")).code, 0)
  assert.strictEqual(statSync(join(broker.folder, "new.json")).mode & 0o777, 0o600)
})
