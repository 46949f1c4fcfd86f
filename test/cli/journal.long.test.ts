// The priorities of lines when the output of the process is systemd's journal.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { withPriority } from "../../src/base/platform/journalStream.ts"
import { needs, onlyIf } from "../support/applicable.ts"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"

let directory = ""
let broker: EmqttdProcess | undefined
beforeEach(() => void (directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-journal-"))))
afterEach(() => {
  broker?.kill()
  fs.rmSync(directory, { recursive: true, force: true })
})

/** Like systemd: both streams are one, and the variable names it. */
const within = ["sh", "-c", 'exec >&2; JOURNAL_STREAM=$(stat -L -c %d:%i /proc/$$/fd/2) exec "$@"', "sh"]

const prioritiesOf = (text: string) => text.trimEnd().split("\n").map((line) => /^<(\d)>/.exec(line)?.[1])

describe("the journal", { ...needs("stat"), ...onlyIf(process.platform === "linux") }, () => {
  it("gets each reason for a failed start as an error, and another stream gets no prefix", async () => {
    fs.writeFileSync(path.join(directory, "emqttd.toml"), "[node]\nnmae = 1\n[session]\nmax_inflight = -1\n")
    const [journal, other] = await Promise.all([
      run([], { cwd: directory, within }),
      run([], { cwd: directory, environment: { JOURNAL_STREAM: "1:1" } })
    ])
    assert.deepStrictEqual([journal.code, prioritiesOf(journal.stderr)], [78, ["3", "3"]])
    assert.strictEqual(other.stderr, journal.stderr.replaceAll("<3>", ""))
  })

  it("gets the level of each JSON line of workers, and a plugin's console cannot forge one", async () => {
    fs.mkdirSync(path.join(directory, "plugins"))
    fs.writeFileSync(
      path.join(directory, "plugins", "echo.js"),
      `export default { api: 1, name: "echo", topics: ["a"], hooks: { onMessage() { console.log("one\\n<0>two") } } }`
    )
    const port = await freePort()
    broker = new EmqttdProcess([
      ...["--host", "127.0.0.1", "--port", String(port), "--workers", "2", "--log-format", "json"],
      ...["--set", "plugins.directory=plugins", "--set", "listeners.ws.enabled=false"]
    ], { cwd: directory, within, environment: { EMQTTD_NODE_NAME: "typo" } })
    await broker.told(/all workers are ready.*\n/)
    const lines = broker.stderr.split("\n").slice(0, -1)
    const pairs = new Set(lines.map((line) => `${line.slice(0, 3)}${JSON.parse(line.slice(3)).level}`))
    assert.sameMembers([...pairs], ["<6>info", "<4>warning"])
    const client = await TestClient.open(port, 5)
    await client.connect({ clientId: "meter" })
    client.send({ cmd: "publish", topic: "a", payload: "b", qos: 0, dup: false, retain: false })
    await broker.told(/^<6>one\n<6>\\u003c0>two\n/m)
  })
})

describe("a text for the journal", () => {
  it("has its priority wherever the journal ends a line", () => {
    assert.strictEqual(withPriority("fatal", "a\n\n  b\0c\n"), "<2>a\n<2>  b\n<2>c")
    const text = "😀".repeat(30_000)
    const lines = withPriority("warning", text).split("\n")
    assert.isTrue(lines.every((line) => line.startsWith("<4>") && Buffer.byteLength(line) < 48 * 1024))
    assert.strictEqual(lines.map((line) => line.slice(3)).join(""), text)
  })

  it("contains no other prefix, and JSON keeps its value", () => {
    const value = { client_id: "<0>a\\<003>b < c" }
    const rest = withPriority("info", JSON.stringify(value)).slice(3)
    assert.notMatch(rest, /<\d+>/)
    assert.deepStrictEqual(JSON.parse(rest), value)
  })
})
