// With --json, the lists of `emqttd ctl` share one format, and so do its errors.
import { afterAll, assert, beforeAll, it } from "@effect/vitest"
import { startBroker } from "../../scripts/dashboard/startBroker.ts"
import { run } from "./EmqttdProcess.ts"

let broker
beforeAll(async () => {
  broker = await startBroker()
})
afterAll(() => broker.stop())

const ctl = (words: string) =>
  run(["ctl", ...words.replace("URL", broker.url).split(" "), "--json", "--data", "data"], { cwd: broker.folder })

it.each([
  ["clients kick nobody", 1, "NotFound", /nobody/],
  ["keys list --after x", 1, "Invalid", /^after: expected/],
  ["keys add a --for soon", 2, "Invalid", /^--for soon/],
  ["status --url URL --key a:b", 1, "Unauthorized", /keys add/],
  ["status --socket missing.sock", 69, "Unavailable", /^no node answers/]
])("%s prints its error as JSON on stderr", async (words, exitCode, tag, text) => {
  const { code, stderr, stdout } = await ctl(words)
  const { _tag, message } = JSON.parse(stderr)
  assert.deepStrictEqual([code, stdout, _tag], [exitCode, "", tag])
  assert.match(message, text)
})

it("keys come in pages", async () => {
  for (const name of ["c", "a"]) await broker.api("POST", "keys", { name })
  const first = JSON.parse((await ctl("keys list --limit 2")).stdout)
  assert.deepStrictEqual(first.keys.map(({ from, name }) => [name, from]), [["a", "store"], ["backend", "file"]])
  const { keys, next, total } = await broker.api("GET", `keys?after=${first.next}`)
  assert.deepStrictEqual([keys.map(({ name }) => name), next, total], [["c"], null, 3])
})
