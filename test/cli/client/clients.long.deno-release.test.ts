// `emqttd pub`, `sub` and `bench` as processes: every way to connect, what they say when it fails, and what they do when the connection is lost.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import * as net from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { createServer } from "node:tls"
import { defaultListener } from "../../../src/config/Settings.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { onlyIf } from "../../support/applicable.ts"
import { brokerProgram } from "../../support/brokerCommand.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { freePort } from "../../support/freePort.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { Relay } from "../../support/Relay.ts"
import { TestClient } from "../../support/TestClient.ts"
import { emqttd, run, start } from "./clientProgram.ts"

const folder = mkdtempSync(join(tmpdir(), "emqttd-clients-"))
const socket = join(folder, "mqtt.sock")
let inner: InnerBroker | undefined
const port = (index = 0): number => inner?.broker.addresses[index]?.port ?? 0

beforeAll(async () => {
  const files = opensslMissing === undefined ? certificates() : undefined
  const tls = (certificate: "server" | "other", clientCertificate: "off" | "required") => ({
    ...defaultListener,
    name: `${certificate}-${clientCertificate}`,
    type: "tls" as const,
    address: "127.0.0.1",
    port: 0,
    certificate: files?.file(`${certificate}.crt`) ?? "",
    key: files?.file(`${certificate}.key`) ?? "",
    ca: clientCertificate === "off" ? "" : files?.file("ca.crt") ?? "",
    clientCertificate
  })
  inner = await startInnerBroker((all) => ({
    ...all,
    listeners: [
      { ...defaultListener, address: "127.0.0.1", port: 0 },
      { ...defaultListener, name: "unix", address: `unix:${socket}` },
      ...files === undefined ? [] : [tls("server", "off"), tls("other", "off"), tls("server", "required")]
    ]
  }))
})
afterAll(async () => {
  await inner?.stop()
  rmSync(folder, { recursive: true, force: true })
})

const pub = (...args: ReadonlyArray<string | number>) => run(emqttd("pub"), args)
const sub = (...args: ReadonlyArray<string | number>) => run(emqttd("sub"), args)

/** Sends a retained message and reads it back, both with these options. */
const roundTrip = async (topic: string, ...addressArgs: ReadonlyArray<string | number>): Promise<void> => {
  assert.deepStrictEqual(await pub("-t", topic, "-m", "there", "-r", "-q", 1, ...addressArgs), {
    code: 0,
    stdout: "",
    stderr: ""
  })
  assert.deepStrictEqual(await sub("-t", topic, "-C", 1, ...addressArgs), { code: 0, stdout: "there\n", stderr: "" })
}

describe("a connection", () => {
  it("by a Unix socket", () => roundTrip("unix", "--unix", socket))

  it("by a URL, whose topic counts", async () => {
    await pub("-L", `mqtt://ann:secret@127.0.0.1:${port()}/by/url`, "-m", "there", "-r", "-q", 1)
    assert.strictEqual((await sub("-L", `mqtt://127.0.0.1:${port()}/by/url`, "-C", 1)).stdout, "there\n")
  })

  it.skipIf(opensslMissing !== undefined)("by TLS, if the certificate is good", async () => {
    const ca = ["--cafile", certificates().file("ca.crt")]
    await roundTrip("tls", "-h", "localhost", "-p", port(2), ...ca)
    await roundTrip("insecure", "-h", "localhost", "-p", port(3), ...ca, "--insecure")
    const utf16 = join(folder, "utf16.crt")
    writeFileSync(utf16, `\ufeff${certificates().text("ca.crt").replaceAll("\n", "\r\n")}`, "utf16le")
    await roundTrip("utf16", "-h", "localhost", "-p", port(2), "--cafile", utf16)
    const own = ["--cert", certificates().file("client.crt"), "--key", certificates().file("client.key")]
    await roundTrip("mutual", "-h", "localhost", "-p", port(4), ...ca, ...own)

    await roundTrip("capath", "-h", "localhost", "-p", port(2), "--capath", folder, "--tls-version", "tlsv1.3")

    symlinkSync(join(folder, "missing"), join(folder, "unreadable.pem"))
    const withUnreadable = ["-h", "localhost", "-p", port(2), "--capath", folder, "-t", "a", "-m", "b"]
    const skipping = await pub(...withUnreadable)
    assert.strictEqual(skipping.code, 0)
    assert.match(skipping.stderr, /^emqttd pub: --capath skips a file: cannot read \S+unreadable\.pem: ENOENT.*\n$/)
    assert.strictEqual((await pub(...withUnreadable, "--quiet")).stderr, "")

    const unknown = await pub("-h", "localhost", "-p", port(2), "--tls-use-os-certs", "-t", "a", "-m", "b")
    assert.strictEqual(unknown.code, 1)
    assert.include(unknown.stderr, "--cafile")
    const other = await pub("-h", "localhost", "-p", port(3), ...ca, "-t", "a", "-m", "b")
    assert.strictEqual(other.code, 1)
    assert.include(other.stderr, "its certificate is for another host name")
  })

  it.skipIf(opensslMissing !== undefined)("by no version of TLS below --tls-version", async () => {
    const files = { cert: certificates().text("server.crt"), key: certificates().text("server.key") }
    const versions: Array<string | null> = []
    const old = createServer({ ...files, maxVersion: "TLSv1.2" }, (socket) => {
      versions.push(socket.getProtocol())
      socket.on("error", () => {}).once("data", () => socket.end(Buffer.from([0x20, 2, 0, 5])))
    })
    const oldPort = await freePort()
    await new Promise<void>((resolve) => old.listen(oldPort, "127.0.0.1", resolve))
    try {
      const args = ["-h", "127.0.0.1", "-p", oldPort, "--cafile", certificates().file("ca.crt"), "-t", "a", "-n"]
      assert.strictEqual((await pub(...args, "--tls-version", "tlsv1.3")).code, 1)
      assert.strictEqual((await pub(...args, "--tls-version", "tlsv1.2")).code, 5)
      assert.strictEqual((await pub(...args, "--tls-version", "1.2")).code, 2)
      assert.deepStrictEqual(versions, ["TLSv1.2"])
    } finally {
      old.close()
    }
  })
})

// Deno itself refuses such arguments.
describe(
  "an argument that is not UTF-8",
  onlyIf(process.platform === "linux" && !runtimeName.startsWith("deno")),
  () => {
    /** Only a shell can give such an argument. `$a` and `$b` differ in a byte that is not UTF-8. */
    const inShell = (words: string) => {
      const script = String.raw`a=$(printf '21\260C \357\277\275'); b=$(printf '21\261C \357\277\275'); exec "$@" `
      return run(
        { command: "sh", args: ["-c", script + words, "sh", brokerProgram.command, ...brokerProgram.args] },
        []
      )
    }

    it("keeps its bytes in a payload and in correlation data", async () => {
      const sent = await inShell(`pub -p ${port()} -t bytes -r -q 1 -D publish correlation-data "$b" --message="$a"`)
      assert.strictEqual(sent.code, 0, sent.stderr)
      const { stdout } = await sub("-p", port(), "-t", "bytes", "-C", 1, "-V", 5, "-F", "%p|%D")
      assert.strictEqual(stdout, "21\xb0C \xef\xbf\xbd|21\xb1C \xef\xbf\xbd\n")
    })

    it.each([`pub -t "$a" -n`, `ctl publish t "$a"`])("is refused in %s", async (words) => {
      const { code, stderr } = await inShell(words)
      assert.strictEqual(code, 2)
      assert.include(stderr, "is not UTF-8")
    })
  }
)

describe("a failure is one clear line and an exit code", () => {
  it.each([emqttd("pub"), emqttd("sub"), emqttd("bench")])("no broker", async (program) => {
    const away = await freePort()
    const message = program.args.at(-1) === "pub" ? ["-m", "x"] : []
    const topic = program.args.at(-1) === "bench" ? [] : ["-t", "a"]
    const { code, stderr, stdout } = await run(program, ["-h", "127.0.0.1", "-p", away, ...topic, ...message])
    assert.deepStrictEqual([code, stdout], [1, ""])
    assert.match(
      stderr,
      new RegExp(`^emqttd ${program.args.at(-1)}: cannot connect to 127.0.0.1:${away}: .*Is the broker running.*\\n$`)
    )
  })

  it("--quiet: no line", async () => {
    const ended = await pub("-h", "127.0.0.1", "-p", await freePort(), "-t", "a", "-m", "x", "--quiet")
    assert.deepStrictEqual(ended, { code: 1, stdout: "", stderr: "" })
  })

  it.each([
    ["311", Buffer.of(0x20, 2, 0, 5), 5],
    ["5", Buffer.of(0x20, 3, 0, 0x87, 0), 0x87]
  ])("a broker that refuses the client with MQTT %s", async (version, connack, expected) => {
    const server = net.createServer((client) => client.once("data", () => client.end(connack)).on("error", () => {}))
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
    const address = server.address()
    const at = typeof address === "object" && address !== null ? address.port : 0
    try {
      for (
        const ended of await Promise.all([
          pub("-h", "127.0.0.1", "-p", at, "-V", version, "-t", "a", "-m", "x"),
          sub("-h", "127.0.0.1", "-p", at, "-V", version, "-t", "a")
        ])
      ) {
        assert.strictEqual(ended.code, expected)
        assert.match(ended.stderr, /not authorized.*-u NAME/)
      }
    } finally {
      server.close()
    }
  })

  it.each(
    [
      ["pub", ["-t", "a", "--mesage", "x"], "did you mean --message?"],
      ["pub", ["-t", "a"], "-m TEXT"],
      ["pub", ["-m", "a"], "-t TOPIC"],
      ["pub", ["-t", "a/#", "-m", "x"], "not a topic name"],
      ["pub", ["-t", "a", "-m", "x", "-n"], "only one of"],
      ["pub", ["-t", "a", "-m", "x", "-q", "3"], "expected 0, 1 or 2"],
      ["pub", ["-t", "a", "-m"], "-m needs a value"],
      ["pub", ["-t", "a", "-m", "x", "-D", "publish", "content-typ", "b"], "did you mean content-type?"],
      ["pub", ["-t", "a", "-m", "x", "--psk", "00"], "does not have"],
      ["sub", [], "-t TOPIC"],
      ["sub", ["-t", "a#"], "not a topic filter"],
      ["sub", ["-t", "a", "-c"], "-i ID"],
      ["sub", ["-t", "a", "-F", "%t %k"], "%k has no meaning"],
      ["sub", ["-t", "a", "-p", "70000"], "1 to 65535"],
      ["bench", ["-n", "2", "-t", "3"], "only 2 clients"]
    ] as const
  )("wrong usage: %s %j", async (tool, args, expected) => {
    const { code, stderr, stdout } = await run(emqttd(tool), args)
    assert.deepStrictEqual([code, stdout], [2, ""])
    assert.include(stderr, expected)
    assert.include(stderr, `Try 'emqttd ${tool} --help'.`)
  })
})

const client = async (id: string) => await (await TestClient.open(port(), 5)).connect({ clientId: id })

describe("emqttd sub", () => {
  it("subscribes again after a lost connection, and leaves its will when it is killed", async () => {
    const between = await Relay.start(port())
    const watcher = await client("watcher")
    await watcher.subscribe("gone")
    const args = [
      "-h",
      "127.0.0.1",
      "-p",
      between.port,
      "-t",
      "news",
      "-d",
      "--will-topic",
      "gone",
      "--will-payload",
      "bye"
    ]
    const reader = start(emqttd("sub"), args)
    try {
      await reader.said("Subscribed (mid: 1)")
      between.disconnect()
      await watcher.receive("publish", { topic: "gone", payload: "bye" })
      await reader.said("connecting again")
      // It connects a second time.
      await reader.said("received SUBACK\nSubscribed (mid: 1): 0\nClient (null) sending CONNECT")
      const writer = await client("writer")
      let isThere = false
      const seen = reader.said("\nfresh\n").then(() => isThere = true)
      while (!isThere) {
        await writer.publish("news", "fresh")
        await Promise.race([seen, new Promise((resolve) => setTimeout(resolve, 100))])
      }
      reader.child.kill("SIGKILL")
      await watcher.receive("publish", { topic: "gone", payload: "bye" })
    } finally {
      reader.child.kill("SIGKILL")
      between.close()
    }
  })

  it("ends well with SIGTERM: no will in 3.1.1, and the will in MQTT 5 as the mosquitto clients do", async () => {
    const watcher = await client("watcher")
    await watcher.subscribe("left")
    for (const version of ["311", "5"]) {
      const args = ["-p", port(), "-t", "x", "-d", "-V", version, "--will-topic", "left", "--will-payload", version]
      const reader = start(emqttd("sub"), args)
      await reader.said("Subscribed")
      // Not by child.kill: on Deno the exit code would be missing.
      process.kill(reader.child.pid ?? 0, "SIGTERM")
      assert.strictEqual((await reader.ended).code, 0)
    }
    await watcher.receive("publish", { topic: "left", payload: "5" })
  })

  it("prints all of many large messages, whoever reads slowly", async () => {
    const [count, size] = [40, 100_000]
    const session = ["-p", port(), "-t", "large", "-c", "-i", "slow", "-q", 1]
    await sub(...session, "-E")
    const payload = Buffer.alloc(size, "x")
    const sent = await run(
      emqttd("pub"),
      ["-p", port(), "-t", "large", "-l", "-q", 1],
      Buffer.concat(
        Array.from({ length: count }, () => Buffer.concat([payload, Buffer.from("\n")]))
      )
    )
    assert.deepStrictEqual(sent, { code: 0, stdout: "", stderr: "" })
    const reader = start(emqttd("sub"), [...session, "-C", count])
    // Each chunk takes this reader 3 ms, so bytes still wait in the program when it has printed its last message.
    const pipe = reader.child.stdout
    pipe.on("data", () => {
      pipe.pause()
      setTimeout(() => pipe.resume(), 3)
    })
    const { code, stdout } = await reader.ended
    assert.deepStrictEqual([code, stdout.length], [0, count * (size + 1)])
  })

  it("deletes retained messages with --remove-retained, but not those of -T", async () => {
    const writer = await client("writer")
    for (const name of ["a", "b", "kept"]) await writer.publish(`old/${name}`, name, { qos: 1, retain: true })
    const removed = await sub("-p", port(), "-t", "old/#", "-T", "old/kept", "--remove-retained", "-C", 2)
    assert.deepStrictEqual(removed.stdout.split("\n").sort(), ["", "a", "b"])
    await writer.subscribe("old/#")
    await writer.receive("publish", { payload: "kept" })
    await writer.expectNothing()
    assert.strictEqual((await sub("-p", port(), "-t", "old/#", "-W", 1, "-R")).stdout, "")
  })

  it("unsubscribes with -U alone", async () => {
    const session = ["-p", port(), "-c", "-i", "leaver", "-q", 1]
    await sub(...session, "-t", "left/behind", "-E")
    assert.strictEqual((await sub(...session, "-U", "left/behind")).code, 0)
    await pub("-p", port(), "-t", "left/behind", "-m", "x", "-q", 1)
    assert.strictEqual((await sub(...session, "-t", "other", "-W", 1)).stdout, "")
  })
})

describe("emqttd pub -l", () => {
  it("sends open lines again after a lost connection", async () => {
    const between = await Relay.start(port())
    const reader = await client("lines")
    await reader.subscribe("lines", 1)
    const writer = start(emqttd("pub"), ["-h", "127.0.0.1", "-p", between.port, "-t", "lines", "-l", "-q", 1], "open")
    try {
      writer.child.stdin?.write("one\n")
      await reader.acknowledge(await reader.receive("publish", { payload: "one" }))
      between.disconnect()
      await writer.said("connecting again")
      writer.child.stdin?.end("two\nthree")
      const found = new Set<string>()
      while (!found.has("two") || !found.has("three")) {
        const message = await reader.receive("publish")
        await reader.acknowledge(message)
        found.add(String(message.payload))
      }
      assert.strictEqual((await writer.ended).code, 0)
    } finally {
      writer.child.kill("SIGKILL")
      between.close()
    }
  })
})

describe("emqttd bench", () => {
  it.each([
    [["-q", "0"]],
    [["-q", "1", "-V", "5", "-r", "500"]],
    [["-q", "2", "--publishers", "1", "-t", "1", "-s", "5000"]]
  ])("%j: everything arrives", async (args) => {
    const { code, stderr, stdout } = await run(emqttd("bench"), ["-p", port(), "-n", 4, "-W", 1, "--json", ...args])
    assert.strictEqual(code, 0, stderr)
    const result = JSON.parse(stdout)
    assert.isAbove(result.sent, 0)
    assert.strictEqual(result.received, result.sent * (args.includes("--publishers") ? 4 : 1))
    assert.strictEqual(result.lost, 0)
    assert.isAtLeast(result.latency_ms.p99, result.latency_ms.p50)
    assert.isAtLeast(result.latency_ms.max, result.latency_ms.p999)
    assert.strictEqual(result.connections, 4)
  })

  it("prints a summary for people", async () => {
    const { code, stdout } = await run(emqttd("bench"), ["-p", port(), "-n", 2, "-W", 1])
    assert.strictEqual(code, 0)
    for (const word of ["sent", "received", "lost", "latency", "median"]) assert.include(stdout, word)
  })
})
