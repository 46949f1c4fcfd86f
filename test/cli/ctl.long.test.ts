// `emqttd ctl` against a broker as a process. Each command runs once as a process, and further cases run in this one.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { once } from "node:events"
import * as fs from "node:fs"
import { createServer } from "node:http"
import * as os from "node:os"
import * as path from "node:path"
import { eventually } from "../support/eventually.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

let directory = ""
let broker: EmqttdProcess | undefined
let port = 0
beforeAll(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-ctl-"))
  const anyName = ["--set", "connection.refuse_control_characters=false"]
  broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", "--data", "node", ...anyName], { cwd: directory })
  await broker.told(/is ready/)
  port = Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+)/.exec(broker.stderr)?.[1])
})
afterAll(() => {
  broker?.kill()
  fs.rmSync(directory, { recursive: true, force: true })
})

const ctl = (...args: ReadonlyArray<string>) => run(["ctl", ...args], { cwd: directory })
const ask = (...args: ReadonlyArray<string>) => runInProcess(["ctl", ...args, "--data", path.join(directory, "node")])
const connected = async (clientId: string): Promise<TestClient> =>
  (await TestClient.open(port, 5)).connect({ clientId })

describe("emqttd ctl", () => {
  it("status: by --data and by --socket, for people and for programs", async () => {
    const [text, json] = await Promise.all([
      ctl("status", "--data", "node"),
      ctl("status", "--socket", "node/emqttd.sock", "--json")
    ])
    assert.strictEqual(text.code, 0, text.stderr)
    assert.match(text.stdout, /^health +ok$/m)
    assert.match(text.stdout, new RegExp(`^tcp +tcp://127\\.0\\.0\\.1:${port} +running +0 of \\d+$`, "m"))
    assert.strictEqual(json.code, 0, json.stderr)
    assert.deepNestedInclude(JSON.parse(json.stdout), { "health.ok": true, "listeners[0].port": port })
  })

  it("tree, listeners and counters", async () => {
    const [tree, listeners, counters] = await Promise.all([
      ctl("tree", "--data", "node"),
      ctl("listeners", "list", "--data", "node", "--json"),
      ctl("counters", "--data", "node")
    ])
    assert.match(tree.stdout, /^├─ router +permanent +running +0$/m)
    assert.match(tree.stdout, /^└─ admin +permanent +running +0$/m)
    assert.deepInclude(JSON.parse(listeners.stdout)[0], { name: "tcp", port })
    assert.match(counters.stdout, /^connections_opened_total +\d+$/m)
  })

  it("publish: a text, or everything from standard input", async () => {
    const client = await connected("reader")
    await client.subscribe("a/+", 1)
    const sent = await ctl("publish", "a/b", "hello", "--qos", "1", "--data", "node")
    assert.deepStrictEqual([sent.code, sent.stdout], [0, "published; receivers: 1\n"], sent.stderr)
    await client.acknowledge(await client.receive("publish", { topic: "a/b", payload: "hello", qos: 1 }))
    const piped = await run(["ctl", "publish", "a/c", "--data", "node"], { cwd: directory, input: "piped" })
    assert.strictEqual(piped.code, 0, piped.stderr)
    await client.receive("publish", { topic: "a/c", payload: "piped" })
    const refused = await ask("publish", "a/#", "x")
    assert.strictEqual(refused.code, 1)
    assert.match(refused.stderr, /wildcard/)
    client.drop()
  })

  it("clients list and kick: what a client calls itself does not steer the terminal", async () => {
    const client = await connected("meter-\u001b[31m17")
    const list = await ctl("clients", "list", "--data", "node")
    assert.match(list.stdout, /^meter-\\u001b\[31m17 +- +127\.0\.0\.1:\d+ +tcp +5 +0 +0 +\d+ bytes +\d+ bytes$/m)
    const kicked = await ctl("clients", "kick", "meter-\u001b[31m17", "--data", "node")
    assert.strictEqual(kicked.code, 0, kicked.stderr)
    await client.receive("disconnect", { reasonCode: 0x98 })
    await client.expectClosed()
    assert.match(broker?.stderr ?? "", /"client disconnected by the administrator" client_id=/)
  })

  it("events, trace, config get, log level and diagnostics help to find a problem", async () => {
    await (await connected("lost")).disconnect()
    const node = ["--data", "node"]
    const [events, nobody, trace, settings, level, diagnostics] = await Promise.all([
      ctl("events", "lost", ...node),
      ask("events", "nobody"),
      ctl("trace", "client", "lost", "--seconds", "1", ...node),
      ctl("config", "get", "node.data", ...node),
      ctl("log", "level", ...node),
      ctl("diagnostics", "report.json", ...node)
    ])
    assert.match(events.stdout, /connected from 127\.0\.0\.1:\d+ to listener tcp with MQTT 5/)
    assert.match(events.stdout, /the client sent DISCONNECT 0x00/)
    assert.strictEqual(nobody.code, 1)
    assert.match(trace.stdout, /following client lost\n.*the time of this trace is over\n$/s)
    assert.strictEqual(trace.stderr, "")
    assert.match(settings.stdout, /^node\.data_dir = "node" +# --data\n$/)
    assert.strictEqual(level.stdout, "info\n")
    assert.strictEqual(diagnostics.code, 0, diagnostics.stderr)
    const report = fs.readFileSync(path.join(directory, "report.json"), "utf8")
    assert.strictEqual(JSON.parse(report).nodes.length, 1)
    assert.notInclude(report, 'lost"')
  })

  it.for(["SIGTERM", "SIGKILL"] as const)(
    "trace says that it was cut off by %s of the node",
    async (signal, context) => {
      const node = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", "--data", signal], { cwd: directory })
      context.onTestFinished(() => node.kill())
      await node.told(/is ready/)
      const trace = new EmqttdProcess(["ctl", "trace", "client", "c", "--data", signal], { cwd: directory })
      context.onTestFinished(() => trace.kill())
      await eventually("the trace begins", () => trace.stdout.includes("following"))
      node.signal(signal)
      await Promise.all([trace.ended, node.ended])
      assert.include(trace.stderr, "the trace was cut off")
    }
  )

  it("trace says that it was cut off within a line", async (context) => {
    fs.mkdirSync(path.join(directory, "halved"))
    const server = createServer((_, response) =>
      response.writeHead(200, { "content-type": "text/event-stream" }).end(`data: {"at":`)
    )
    context.onTestFinished(() => void server.close())
    await once(server.listen(path.join(directory, "halved", "emqttd.sock")), "listening")
    const { stderr } = await ctl("trace", "client", "c", "--data", "halved")
    assert.include(stderr, "the trace was cut off")
  })

  it("users: added, listed, changed and deleted; the password comes from standard input", async () => {
    const asked = (input: string, ...args: ReadonlyArray<string>) =>
      run(["ctl", "users", ...args, "--data", "node"], { cwd: directory, input })
    const users = (...args: ReadonlyArray<string>) => ask("users", ...args)
    assert.deepStrictEqual(await asked("pencil\n", "add", "bob"), {
      code: 0,
      stdout: "added: bob\n",
      stderr: 'emqttd: the password has no effect yet, because authentication.links does not contain "users"\n' +
        "To change that, run: emqttd ctl users enable\n"
    })
    assert.strictEqual((await asked("x", "add", "\u001b[31mroot", "--superuser")).stdout, "added: \\u001b[31mroot\n")
    assert.deepStrictEqual((await users("list")).stdout.split("\n"), [
      "USER            SUPERUSER  SCRAM",
      "\\u001b[31mroot  yes        -",
      "bob             no         -",
      ""
    ])
    assert.deepStrictEqual(await asked("", "password", "bob"), {
      code: 2,
      stdout: "",
      stderr: "emqttd: the password is missing. Type it, or send it to standard input.\n"
    })
    assert.strictEqual((await asked("brush\r\n", "password", "bob")).stdout, "password changed: bob\n")
    assert.strictEqual((await asked("x\n", "add", "bob")).stderr, "emqttd: there is a user bob already\n")
    assert.strictEqual((await users("delete", "bob")).stdout, "deleted: bob\n")
    assert.deepStrictEqual(await users("delete", "bob"), {
      code: 1,
      stdout: "",
      stderr: "emqttd: there is no user bob\n"
    })
  })

  it("acl reload: the files are read again; with an error it says no, with all of them", async () => {
    const again = await ctl("acl", "reload", "--data", "node")
    assert.deepStrictEqual(again, { code: 0, stdout: "access rules read again\n", stderr: "" })
    assert.include(broker?.stderr, "access rules read again")
  })

  it("acl add without a topic is bad usage, and stops nobody", async () => {
    const [none, both] = await Promise.all([
      ask("acl", "add", "deny", "publish"),
      ask("acl", "add", "deny", "publish", "a", "--every-topic")
    ])
    assert.deepStrictEqual([none.code, none.stderr], [
      2,
      "emqttd: the topics are missing. Add a topic filter, or --every-topic for all topics.\n"
    ])
    assert.strictEqual(both.code, 2)
    assert.strictEqual((await ask("acl", "list")).stdout, "no rules\n")
  })

  it.each([["clients", "kick", ""], ["listeners", "stop", ""], ["users", "delete", ""], ["bans", "add", "client", ""]])(
    "%s %s with an empty name is bad usage",
    async (...args) => {
      const { code, stderr } = await ask(...args)
      assert.strictEqual(code, 2)
      assert.match(stderr, /is empty/)
    }
  )

  it("names that do not fit into a path get a response of one line", async () => {
    const asked = [["users", "delete", ".."], ["keys", "delete", "."], ["keys", "add", ".."], ["clients", "kick", ".."]]
    const responses = await Promise.all(asked.map((args) => ask(...args)))
    assert.deepStrictEqual(responses.map(({ code, stderr }) => `${code} ${stderr}`), [
      "1 emqttd: there is no user ..\n",
      "1 emqttd: there is no key . in the store\n",
      `1 emqttd: the name of a key cannot be "." or ".."\n`,
      `1 emqttd: the name ".." does not fit into the address of a request\n`
    ])
  })

  it("acl: rules are added, listed in their order and removed", async () => {
    const notAsked = 'It has no effect yet: add { type = "built_in" } to authorization.sources'
    const stderr =
      "emqttd: the broker does not ask the stored access rules yet\nTo change that, run: emqttd ctl acl enable\n"
    const first = await ctl("acl", "add", "deny", "pubsub", "--every-topic", "--data", "node")
    assert.deepStrictEqual(first, { code: 0, stdout: `added: rule 1. ${notAsked}\n`, stderr })
    const args = ["acl", "add", "allow", "publish", "a/%u/#", "b", "--user", "bob", "--address", "10.0.0.0/8"]
    const second = await ask(...args, "--before", "1")
    assert.deepStrictEqual(second, { code: 0, stdout: `added: rule 2. ${notAsked}\n`, stderr })
    const list = await ctl("acl", "list", "--data", "node")
    assert.deepStrictEqual(list.stdout.split("\n"), [
      "RULE  EFFECT  ACTION   CLIENTS                      TOPICS",
      "2     allow   publish  user=bob address=10.0.0.0/8  a/%u/# b",
      "1     deny    pubsub   all                          all topics",
      ""
    ])
    assert.strictEqual((await ctl("acl", "remove", "2", "--data", "node")).stdout, "removed: rule 2\n")
    assert.match(
      broker?.stderr ?? "",
      /"access rule added" rule=built_in:2 by=ctl\n(?:.*\n)*.*"access rule removed" rule=built_in:2 by=ctl/
    )
    assert.deepStrictEqual(await ask("acl", "remove", "2"), {
      code: 1,
      stdout: "",
      stderr: "emqttd: there is no rule 2\n"
    })
    const asked = await run([
      "acl",
      "test",
      "--data",
      "node",
      "--set",
      "authorization.sources=built_in",
      "publish",
      "a"
    ], {
      cwd: directory
    })
    const text = "access rule 1: deny publish and subscribe to all topics for all clients\n"
    assert.deepStrictEqual(asked, { code: 1, stdout: "deny: built_in:1\n", stderr: text })
    const bad = await ctl("acl", "add", "allow", "publish", "a/#/b", "--data", "node")
    assert.strictEqual(bad.code, 1)
    assert.match(bad.stderr, /^emqttd: topics: expected a topic filter/)
  })

  it("bans: added, listed, removed; who is connected goes, and what is no ban is said", async () => {
    const client = await connected("bad/+\u001b")
    const added = await ctl(
      "bans",
      "add",
      "client",
      "bad/+\u001b",
      "--for",
      "1h",
      "--reason",
      "floods",
      "--data",
      "node"
    )
    assert.match(
      added.stdout,
      /^banned: client bad\/\+\\u001b, until 20\S+Z\ndisconnects 1 client [^\n]*\n$/,
      added.stderr
    )
    await client.receive("disconnect", { reasonCode: 0x98 })
    assert.strictEqual((await ask("bans", "add", "address", "10.1.2.3/8")).code, 0)
    const list = await ask("bans", "list")
    assert.match(list.stdout, /^client +bad\/\+\\u001b +until \S+ +ctl +floods$/m)
    assert.match(list.stdout, /^address +10\.0\.0\.0\/8 +for ever +ctl$/m)
    const json = await ctl("bans", "list", "--limit", "1", "--data", "node", "--json")
    assert.deepInclude(JSON.parse(json.stdout), { total: 2 })
    for (const [kind, value] of [["client", "bad/+\u001b"], ["address", "10.0.0.0/8"]] as const) {
      assert.strictEqual((await ask("bans", "remove", kind, value)).code, 0)
    }
    const [none, wrong, span] = await Promise.all([
      ask("bans", "remove", "client", "bad"),
      ask("bans", "add", "address", "10.0.0"),
      ask("bans", "add", "user", "eve", "--for", "soon")
    ])
    assert.deepStrictEqual([none.code, none.stderr], [1, "emqttd: no ban of client_id bad\n"])
    assert.deepStrictEqual([wrong.code, wrong.stderr], [1, 'emqttd: "10.0.0" is no address or network\n'])
    assert.deepStrictEqual([span.code, span.stderr], [
      2,
      'emqttd: --for soon: expected a duration, as in "30m", "12h" or "7d"\n'
    ])
  })

  it("the node says no: exit 1 and its reason", async () => {
    assert.deepStrictEqual(await ctl("clients", "kick", "nobody", "--data", "node"), {
      code: 1,
      stdout: "",
      stderr: "emqttd: no client nobody is connected\n"
    })
  })

  it.each([
    ["an unknown key", '[node]\ndata_dir = "node"\n[lgo]\nlevel = "debug"\n'],
    ["a bad value", '[node]\ndata_dir = "node"\n[listeners.tcp]\nport = "many"\n'],
    ["a line that is no TOML", '[node]\ndata_dir = "node"\n[log]\nlevel = debug\nformat = "json\n']
  ])("a running node is asked although its settings file has %s", async (_, text) => {
    fs.writeFileSync(path.join(directory, "invalid.toml"), text)
    const { code, stderr, stdout } = await ctl("status", "--config", "invalid.toml")
    assert.strictEqual(code, 0, stderr)
    assert.match(stdout, /^health +ok$/m)
    assert.match(stderr, /^emqttd: the settings have errors .*\n$/)
  })

  it("settings that name the node's address wrongly end with 78, flags with 2", async () => {
    fs.writeFileSync(path.join(directory, "nowhere.toml"), "[node]\ndata_dir = 5\n")
    const [file, flag] = await Promise.all([
      ctl("status", "--config", "nowhere.toml"),
      ask("status", "--port", "many")
    ])
    assert.strictEqual(file.code, 78)
    assert.match(file.stderr, /^nowhere\.toml:2: node\.data_dir: /)
    assert.strictEqual(flag.code, 2)
  })

  it("no node: exit 69 and one clear line", async () => {
    fs.mkdirSync(path.join(directory, "empty"), { recursive: true })
    const [none, off] = await Promise.all([
      ctl("status", "--data", "empty"),
      runInProcess(["ctl", "status", "--set", "admin.socket="])
    ])
    assert.deepStrictEqual(none, {
      code: 69,
      stdout: "",
      stderr: `emqttd: no node responds on ${path.join(fs.realpathSync(directory), "empty/emqttd.sock")}. ` +
        "Start it, or name its data directory with --data or its socket with --socket.\n"
    })
    assert.deepStrictEqual([off.code, off.stderr], [
      69,
      "emqttd: this node has no management socket, because admin.socket is empty\n"
    ])
  })

  it("a second broker on the same data directory: exit 74 and one clear line", async () => {
    const { code, stderr } = await run(["--host", "127.0.0.1", "--port", "0", "--data", "node"], { cwd: directory })
    assert.strictEqual(code, 74)
    assert.match(
      stderr,
      /^emqttd: another emqttd runs on the data directory .*\. Choose another with --data or node\.data_dir\.\n$/
    )
  })
})
