// `emqttd pub` and `emqttd sub` beside the programs of mosquitto, with the same arguments and the same broker: the same bytes and exit codes.
import { assert, describe, it } from "@effect/vitest"
import { useBroker } from "../../support/broker.ts"
import { emqttd, mosquitto, run } from "./clientProgram.ts"

const broker = useBroker()
const theirPub = mosquitto("pub")
const theirSub = mosquitto("sub")
const isMissing = theirPub === undefined || theirSub === undefined
const pubs = [emqttd("pub"), ...theirPub === undefined ? [] : [theirPub]]
const subs = [emqttd("sub"), ...theirSub === undefined ? [] : [theirSub]]

/** What both print and how they end, with the same arguments. */
const same = async (programs: typeof subs, args: ReadonlyArray<string | number>) => {
  const [ours, theirs] = await Promise.all(programs.map((program) => run(program, ["-p", broker.port, ...args])))
  assert.deepStrictEqual([ours?.code, ours?.stdout], [theirs?.code, theirs?.stdout], ours?.stderr)
  return ours
}

const everyByte = Buffer.from(Array.from({ length: 256 }, (_, index) => index))

describe.skipIf(isMissing)("emqttd sub prints what mosquitto_sub prints", () => {
  const root = broker.topic()
  const retained: ReadonlyArray<readonly [name: string, payload: string | Buffer]> = [
    ["text", "hello world"],
    ["bytes", everyByte],
    ["json", '{"a": [1, 2],\n "b":"x y"}'],
    ["ünï/cödé", "grüße\n"]
  ]
  const publishAll = async () => {
    const client = await broker.connect(5)
    for (const [name, payload] of retained) {
      await client.publish(`${root}/${name}`, payload, {
        qos: 1,
        retain: true,
        properties: {
          contentType: "text/plain",
          responseTopic: "responses",
          correlationData: Buffer.from("c1"),
          payloadFormatIndicator: false,
          userProperties: { key: "value", other: "x:y" }
        }
      })
    }
    await client.disconnect()
  }
  let isPublished: Promise<void> | undefined
  const ready = () => isPublished ??= publishAll()

  it.each([
    [[]],
    [["-v"]],
    [["-N"]],
    [["-v", "-N", "-q", "1"]],
    [["-F", "%t|%p|%l|%q|%r|%m|%x|%X|%%", "-q", "2"]],
    [["-F", "%40t|%-40t|%.3t|%5.2t|%6l|%06l|%-6l|%3p|%-300p|%4x", "-q", "1"]],
    [["-F", "%C|%R|%D|%P|%F|%S|%A|%E|%12C|%-12C|%3F|%03E|%.2C", "-V", "5"]],
    [["-F", "%P %S", "-V", "5", "-D", "subscribe", "subscription-identifier", "7"]],
    [[
      "-F",
      "\\\\ \\0 \\a \\e[1m \\n \\r \\t \\v @@ @Y-@m-@d @a @A @b @B @C @D @e @F @g @G @h @j @u @U @V @w @W @x @y @z"
    ]],
    [["-T", `${root}/bytes`, "-T", `${root}/+/cödé`, "--retained-only", "-C", "2"]]
  ])("with %j", async (args) => {
    await ready()
    const ended = await same(subs, ["-t", `${root}/#`, ...args.includes("-C") ? [] : ["-C", retained.length], ...args])
    assert.strictEqual(ended?.code, 0)
    assert.isAbove(ended.stdout.length, 0)
  })

  it("as JSON, but for the time", async () => {
    await ready()
    const args = ["-p", broker.port, "-t", `${root}/json`, "-C", 1, "-V", 5, "-q", 1, "-F", "%j\n%J"]
    const [ours = "", theirs = ""] = (await Promise.all(subs.map((program) => run(program, args))))
      .map(({ stdout }) => stdout.replaceAll(/"tst":"[\d-]+T[\d:.]+Z?([+-]\d{4})"/g, '"tst":"$1"'))
    assert.strictEqual(ours, theirs)
    assert.include(ours, '"payload":{"a":[1,2],"b":"x y"}')
  })

  it("as JSON over several lines with --pretty", async () => {
    const topic = broker.topic()
    const payload = String.raw`{"a":[1,{"x":[]},[2]],"b":{},"c":{"d":"\\\",{}:["}}`
    await (await broker.connect(5)).publish(topic, payload, { qos: 1, retain: true })
    const args = ["-p", broker.port, "-t", topic, "-C", 1, "--pretty", "-F", "%j\n%J"]
    const [ours = "", theirs = ""] = (await Promise.all(subs.map((program) => run(program, args))))
      .map(({ stdout }) => stdout.replaceAll(/"tst":\t".*"/g, ""))
    assert.strictEqual(ours, theirs)
    assert.include(ours, '\n\t"qos":\t0,\n')
  })

  it("nothing for an empty payload, and (null) with -v", async () => {
    for (const args of [[], ["-v"], ["-N"], ["-v", "-N"]]) {
      const topic = broker.topic()
      const sessions = subs.map(() => ["-t", topic, "-c", "-i", broker.id(), "-q", 1])
      // The sessions keep the messages until both programs come back.
      for (const session of sessions) await run(emqttd("sub"), ["-p", broker.port, ...session, "-E"])
      const client = await broker.connect(4)
      await client.publish(topic, "", { qos: 1 })
      await client.publish(topic, "end", { qos: 1 })
      const [ours, theirs] = await Promise.all(
        subs.map((program, index) => run(program, ["-p", broker.port, ...sessions[index] ?? [], "-C", 2, ...args]))
      )
      assert.deepStrictEqual(ours, theirs)
    }
  })

  it("a line for each packet with -d, for QoS 2 both ways", async () => {
    const outputs = []
    for (const [index, program] of subs.entries()) {
      const topic = "debugged"
      const sent = ["-p", broker.port, "-t", topic, "-m", "x", "-q", 2, "-r", "-d", "-i", "p"]
      const written = await run(pubs[index] ?? program, sent)
      const read = await run(program, ["-p", broker.port, "-t", topic, "-q", 2, "-C", 1, "-d", "-i", "debugged"])
      outputs.push([written.stdout, read.stdout])
    }
    assert.deepStrictEqual(outputs[0], outputs[1])
    assert.include(outputs[0]?.[0], "PUBCOMP")
  })

  it("ends with 27 after -W, and with 0 when the broker has accepted the subscription and -E is given", async () => {
    const topic = broker.topic()
    assert.strictEqual((await same(subs, ["-t", topic, "-W", 1]))?.code, 27)
    assert.strictEqual((await same(subs, ["-t", topic, "-E"]))?.code, 0)
  })
})

describe.skipIf(isMissing)("emqttd pub sends what mosquitto_pub sends", () => {
  const lines = "one\n\n  two \r\nlast without end"

  it.each([
    [["-m", "hello"], undefined, 1],
    [["-m", "-q"], undefined, 1],
    [["-m", "", "-V", "31"], undefined, 1],
    [["-n", "-V", "5"], undefined, 1],
    [
      [
        "-m",
        "grüße",
        "-r",
        "-V",
        "5",
        "-D",
        "publish",
        "user-property",
        "a",
        "b",
        "-D",
        "publish",
        "content-type",
        "t"
      ],
      undefined,
      1
    ],
    [["-m", "again", "--repeat", "3", "-V", "5", "-D", "publish", "topic-alias", "4"], undefined, 3],
    [["-l"], lines, 4],
    [["-s"], everyByte, 1],
    [["-f", "LICENSE"], undefined, 1]
  ])("%j", async (args, input, count) => {
    for (const qos of [0, 1, 2]) {
      const received = []
      for (const program of pubs) {
        const topic = broker.topic()
        const reader = await broker.connect(5)
        await reader.subscribe(topic, 1, { rap: true })
        const { code, stderr } = await run(program, ["-p", broker.port, "-t", topic, "-q", qos, ...args], input)
        assert.strictEqual(code, 0, stderr)
        const messages = []
        for (let index = 0; index < count; index++) {
          const message = await reader.receive("publish")
          await reader.acknowledge(message)
          messages.push([message.payload.toString("latin1"), message.qos, message.retain, { ...message.properties }])
        }
        received.push(messages)
        await reader.disconnect()
      }
      assert.deepStrictEqual(received[0], received[1])
    }
  })
})
