// The imported broker beside a real Mosquitto with the same settings: clients and remote brokers must see the same.
// Seeded.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { pbkdf2Sync } from "node:crypto"
import { readdirSync } from "node:fs"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { join } from "node:path"
import { generate, type Packet, parser } from "mqtt-packet"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { Mosquitto, mosquittoMissing } from "../../../support/Mosquitto.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { ImportFolder } from "./converted.ts"

const plugin = [
  "/usr/lib",
  ...readdirSync("/usr/lib").filter((one) => one.endsWith("-gnu")).map((one) => `/usr/lib/${one}`)
]
  .flatMap((folder) =>
    readdirSync(folder).filter((one) => one === "mosquitto_dynamic_security.so").map((one) => join(folder, one))
  )
  .at(0)

let folder: ImportFolder
let mosquitto: Mosquitto | undefined
beforeEach(() => {
  folder = new ImportFolder()
})
afterEach(async () => {
  await mosquitto?.stop()
  mosquitto = undefined
  await folder.remove()
})

const startMosquitto = async (lines: ReadonlyArray<string>): Promise<number> => {
  mosquitto = await Mosquitto.start(lines)
  return Number(new URL(mosquitto.addresses[0] ?? "").port)
}

/** `lines` may depend on the port of the broker. */
const startImported = async (lines: (port: number) => ReadonlyArray<string>) => {
  const port = await freePort()
  folder.write("mosquitto.conf", [`listener ${port} 127.0.0.1`, "allow_anonymous true", ...lines(port)].join("\n"))
  await folder.convert("mosquitto.conf")
  return { port, broker: await folder.start() }
}

const topics = ["a", "a/b", "a/c", "a/b/c", "b", "b/b", "b/c/a", "$x/a"]
const filters = [...topics, "#", "+", "a/#", "a/+", "+/b", "+/+", "a/b/#", "b/#", "+/+/#", "$x/#", "$share/g/a/b"]
const aclTypes = ["publishClientSend", "publishClientReceive", "subscribeLiteral", "subscribePattern"]

const withPassword = (username: string) => {
  const salt = Buffer.from(username.padEnd(12, "-"))
  const password = pbkdf2Sync(`key of ${username}`, salt, 3, 64, "sha512").toString("base64")
  return { username, password, salt: salt.toString("base64"), iterations: 3 }
}

const randomSecurity = (seed: number) => {
  let state = seed * 7919
  const random = (below: number) => (state = (state * 48_271) % 2_147_483_647) % below
  const some = <A>(most: number, make: (index: number) => A) =>
    Array.from({ length: random(most + 1) }, (_, at) => make(at))
  const priority = () => random(2) === 0 ? {} : { priority: random(4) - 1 }
  const names = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`)
  const [roleNames, users] = [names("r", 12), names("u", 24)]
  const someRoles = () =>
    roleNames.filter(() => random(6) === 0).toReversed().map((rolename) => ({ rolename, ...priority() }))
  const acl = () => ({
    acltype: aclTypes[random(4)],
    topic: filters[random(filters.length)],
    allow: random(3) > 0,
    ...priority()
  })
  const allowing = (topic: string) => aclTypes.map((acltype) => ({ acltype, topic, allow: true }))
  // Every client gets the topic "end", which says that no more messages follow.
  const end = { rolename: "end", priority: 9 }
  const file = {
    defaultACLAccess: {
      publishClientSend: seed % 2 === 0,
      publishClientReceive: seed % 4 < 2,
      subscribe: seed % 3 === 0
    },
    clients: [
      ...users.map((user) => ({ ...withPassword(user), roles: [...someRoles(), end] })),
      { ...withPassword("all"), roles: [{ rolename: "all" }] },
      { ...withPassword("off"), disabled: true },
      { ...withPassword("bound"), clientid: "own" },
      { username: "keyless" }
    ],
    groups: names("g", 4).toReversed().map((groupname) => ({
      groupname,
      roles: [...someRoles(), end],
      clients: users.filter(() => random(2) === 0).map((username) => ({ username, ...priority() }))
    })),
    anonymousGroup: "g1",
    roles: [
      ...roleNames.map((rolename) => ({ rolename, acls: some(14, acl) })),
      { rolename: "end", acls: allowing("end") },
      { rolename: "all", acls: [...allowing("#"), ...allowing("$x/#")] }
    ]
  }
  const wanted = [undefined, ...users].map((user) => ({
    user,
    own: [0, 1].map(() => filters[random(filters.length - 1)] ?? "")
  }))
  return { file, wanted }
}

const login = (username: string | undefined) =>
  username === undefined ? {} : { username, password: Buffer.from(`key of ${username}`) }

const observe = async (port: number, wanted: ReturnType<typeof randomSecurity>["wanted"]) => {
  const open = async (user: string | undefined) => (await TestClient.open(port, 5)).connect(login(user))
  const seen: Array<string> = []
  const attempts = [
    ...["u0", "off", "keyless", "unknown", "bound"].map(login),
    { ...login("bound"), clientId: "own" },
    { ...login("u1"), username: "u0" },
    { username: "u0" }
  ]
  for (const [index, attempt] of attempts.entries()) {
    const client = await TestClient.open(port, 5)
    client.sendConnect({ clientId: "other", ...attempt })
    seen.push(`login ${index}: ${(await client.receive("connack")).reasonCode === 0}`)
    client.drop()
  }
  for (const { user } of wanted) {
    const client = await open(user)
    for (const topic of topics) {
      client.send({ cmd: "publish", topic, payload: "", qos: 1, messageId: 1, dup: false, retain: false })
      seen.push(`${user} publishes ${topic}: ${((await client.receive("puback")).reasonCode ?? 0) < 0x80}`)
    }
    for (const filter of filters) seen.push(`${user} subscribes to ${filter}: ${await client.subscribe(filter) < 0x80}`)
    await client.disconnect()
  }
  const readers = []
  for (const { own, user } of wanted) {
    const client = await open(user)
    for (const filter of [...own, "end"]) await client.subscribe(filter)
    readers.push({ client, name: `${user} with ${own.join(" and ")}` })
  }
  const publisher = await open("all")
  for (const topic of [...topics, "end"]) await publisher.publish(topic, "", { qos: 1 })
  for (const { client, name } of readers) {
    const received = new Set<string>()
    while (!received.has("end")) received.add((await client.receive("publish")).topic)
    seen.push(`${name} receives ${[...received].join(" ")}`)
    client.drop()
  }
  publisher.drop()
  return seen
}

describe.skipIf(mosquittoMissing !== undefined || plugin === undefined)("an imported dynamic-security.json", () => {
  it.each([1, 2, 3, 12])("allows and denies what Mosquitto does, with seed %i", async (seed) => {
    const { file, wanted } = randomSecurity(seed)
    const lines = [`plugin ${plugin}`, `plugin_opt_config_file ${folder.write("security.json", JSON.stringify(file))}`]
    const expected = await observe(await startMosquitto(lines), wanted)
    assert.isTrue(expected.some((line) => /receives \S+ /.test(line)))
    assert.deepStrictEqual(await observe((await startImported(() => lines)).port, wanted), expected)
  })
})

/** Accepts a bridge of MQTT 3.1.1, and records what it says. */
const startRemote = async () => {
  const sockets: Array<Socket> = []
  const packets: Array<Packet> = []
  const server = createServer((socket) => {
    const reader = parser({ protocolVersion: 4 })
    reader.on("packet", (packet) => {
      packets.push(packet)
      const { messageId = 0 } = packet
      if (packet.cmd === "connect") socket.write(generate({ cmd: "connack", returnCode: 0, sessionPresent: false }))
      if (packet.cmd === "subscribe") socket.write(generate({ cmd: "suback", messageId, granted: [0] }))
      if (packet.cmd === "publish" && packet.qos === 1) socket.write(generate({ cmd: "puback", messageId }))
    })
    sockets.push(socket.on("data", (bytes: Buffer) => reader.parse(bytes)).on("error", () => socket.destroy()))
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  const all = <C extends Packet["cmd"]>(cmd: C) =>
    packets.filter((one): one is Extract<Packet, { cmd: C }> => one.cmd === cmd)
  return {
    port: (server.address() as AddressInfo).port,
    /** Lets a client publish at the broker, and returns all that the bridge has said by then. */
    observe: async (port: number) => {
      await eventually("the bridge subscribes", () => all("subscribe").length > 0)
      const client = await (await TestClient.open(port, 4)).connect({ username: "ann" })
      await client.publish("out/a", "last", { qos: 1 })
      await eventually("the message arrives", () => all("publish").some(({ payload }) => String(payload) === "last"))
      client.drop()
      return {
        connect: all("connect").map((one) => ({ ...one, length: 0 })),
        subscriptions: all("subscribe").flatMap(({ subscriptions }) => subscriptions),
        messages: all("publish").map(({ payload, qos, retain, topic }) =>
          `${topic} ${payload} ${retain ? "retained" : qos}`
        ).toSorted()
      }
    },
    stop: () => {
      for (const socket of sockets) socket.destroy()
      server.close()
    }
  }
}

describe.skipIf(mosquittoMissing !== undefined)("an imported bridge", () => {
  it.each([
    [[]],
    [[
      "try_private false",
      "cleansession true",
      "notification_topic state/1",
      "keepalive_interval 7",
      "local_username x"
    ]]
  ])("is the same client for its remote broker as that of Mosquitto, with %j", async (more) => {
    const rules = folder.write("acl", "user ann\ntopic write out/#\n")
    const lines = (port: number) => [
      ...[
        `acl_file ${rules}`,
        "connection cloud",
        `address 127.0.0.1:${port}`,
        "remote_username u",
        "remote_password p"
      ],
      ...["topic out/#", "topic a out 0 out/ far/", "topic in/# in", ...more]
    ]
    const [first, second] = [await startRemote(), await startRemote()]
    try {
      const expected = await first.observe(await startMosquitto(lines(first.port)))
      assert.deepStrictEqual(await second.observe((await startImported(() => lines(second.port))).port), expected)
    } finally {
      first.stop()
      second.stop()
    }
  })

  it("renames topics if it leads to its own broker", async () => {
    const { broker, port } = await startImported((own) => [
      ...["connection rename", `address 127.0.0.1:${own}`, "bridge_protocol_version mqttv50", "topic # out 1 old/ new/"]
    ])
    await broker.told(/bridge connected/)
    const client = await (await TestClient.open(port, 4)).connect()
    await client.subscribe("new/#")
    client.send({ cmd: "publish", topic: "old/door", payload: "open", qos: 0, dup: false, retain: false })
    await client.receive("publish", { topic: "new/door" })
    client.drop()
  })
})
