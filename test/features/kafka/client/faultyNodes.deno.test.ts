// The Kafka client against imitated nodes that hang, throttle, are old, or send what Kafka never would.
import { Effect, Result } from "effect"
import { once } from "node:events"
import * as net from "node:net"
import { setTimeout as delay } from "node:timers/promises"
import { describe, expect, it, onTestFinished } from "vitest"
import { kafkaTarget } from "../../../../src/features/kafka/settings/kafkaTarget.ts"
import { kafkaErrors, kafkaFields } from "../../../../src/features/kafka/settings/kafkaFields.ts"
import { openKafka } from "../../../../src/features/kafka/client/KafkaClient.ts"
import { metadata, topicIds } from "../../../../src/features/kafka/client/wire.ts"
import { freePort } from "../../../support/freePort.ts"
import { Relay } from "../../../support/Relay.ts"
import { denying, failureIn, fresh, openTestClient, patience, run, settingsOf } from "./openTestClient.ts"

const int = (bytes: number, value: number) => {
  const buffer = Buffer.alloc(bytes)
  buffer.writeIntBE(value, 0, bytes)
  return buffer
}
const sized = (bytes: number, content: string | Buffer) =>
  Buffer.concat([int(bytes, Buffer.byteLength(content)), Buffer.from(content)])
const list = (items: ReadonlyArray<ReadonlyArray<Buffer>>) => Buffer.concat([int(4, items.length), ...items.flat()])

const Key = { metadata: 3, findCoordinator: 10, saslHandshake: 17, apiVersions: 18, saslAuthenticate: 36 }

/** Metadata in version 4 or 8, with node 7 and no topics. */
const metadataOf = (host: string, port: number, throttleMillis = 0) => [
  int(4, throttleMillis),
  list([[int(4, 7), sized(2, host), int(4, port), int(2, -1)]]),
  sized(2, "imitated"),
  int(4, 7),
  list([]),
  int(4, 0)
]

type Response = ReadonlyArray<Buffer> | undefined
interface Request {
  readonly key: number
  readonly body: Buffer
  readonly socket: net.Socket
}

/** `respond` returns the body of the response, or undefined for none. */
const imitate = async (
  respond: (request: Request) => Response | Promise<Response>,
  { host = "127.0.0.1", metadataVersions = [0, 5] } = {}
) => {
  const sockets: Array<net.Socket> = []
  const ranges = [[Key.metadata, ...metadataVersions], [Key.findCoordinator, 0, 2], [Key.saslHandshake, 0, 1], [
    Key.saslAuthenticate,
    0,
    0
  ]]
  const versions = [int(2, 0), list(ranges.map((range) => range.map((one) => int(2, one)))), int(4, 0)]
  const server = net.createServer({ noDelay: true }, (socket) => {
    sockets.push(socket.on("error", () => socket.destroy()))
    // These tests send small requests, one at a time.
    socket.on("data", async (frame: Buffer) => {
      const key = frame.readInt16BE(4)
      const body = frame.subarray(14 + frame.readInt16BE(12))
      const response = key === Key.apiVersions ? versions : await respond({ key, body, socket })
      if (response === undefined) return
      const whole = sized(4, Buffer.concat([frame.subarray(8, 12), ...response]))
      socket.write(whole.subarray(0, 2), () => socket.write(whole.subarray(2)))
    })
  }).listen(0, host)
  await once(server, "listening")
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const { port } = server.address() as net.AddressInfo
  return { port, sockets, brokers: [`${host}:${port}`] }
}

const itself = ({ socket }: Request, throttleMillis = 0) =>
  metadataOf("127.0.0.1", socket.localPort ?? 0, throttleMillis)
const anyRequest = metadata([], false)

describe("a Kafka node", () => {
  it("that hangs loses its connection, and another node is asked first from then on", async () => {
    const [hanging, healthy] = await Promise.all([imitate(() => undefined), imitate(itself)])
    const client = openTestClient({ brokers: [...hanging.brokers, ...healthy.brokers] })
    await expect.poll(() => run(client.metadata([], { ...fresh, timeoutMillis: 1_000 })), { timeout: patience })
      .toBeDefined()
    await expect.poll(() => hanging.sockets.map(({ destroyed }) => destroyed), { timeout: patience }).not.toContain(
      false
    )
    const tries = hanging.sockets.length
    for (let round = 0; round < 3; round++) {
      await run(client.metadata([], fresh))
      // A node that only lacks a version has not failed.
      expect((await failureIn(client.requestAny(topicIds([]), patience))).message).toContain("needs version 12")
    }
    expect([tries > 0, hanging.sockets.length]).toEqual([true, tries])
  })

  it("behind a slow link may need longer than the time limit for a response", async () => {
    const padding = Buffer.alloc(80_000)
    const { port } = await imitate((request) => [...itself(request), padding])
    const relay = await Relay.start(port, { bytesPerSecond: 16_000 })
    onTestFinished(() => relay.close())
    await run(openTestClient({ brokers: [relay.host] }).requestAny(anyRequest, 3_000))
    expect([relay.connections, relay.passed.down > padding.length]).toEqual([1, true])
  })

  const throttling = async (millis: number, metadataVersions = [0, 8]) => {
    const node = { requests: 0 }
    const { brokers } = await imitate((request) => itself(request, node.requests++ === 0 ? millis : 0), {
      metadataVersions
    })
    const client = openTestClient({ brokers })
    await run(client.metadata([], fresh))
    return { client, node }
  }

  it("that throttles gets no request meanwhile, and the time limit waits too", async () => {
    const { client, node } = await throttling(patience)
    const outcome = run(client.request(7, anyRequest, 20)).then(() => "responded", () => "failed")
    expect([await Promise.race([outcome, delay(300, "waits")]), node.requests]).toEqual(["waits", 1])
  })

  it("that has throttled gets the next request", async () => {
    await run((await throttling(50)).client.request(7, anyRequest, patience))
  })

  it("that has delayed its response itself, as in old versions, gets the next request at once", async () => {
    const { client, node } = await throttling(300_000, [0, 5])
    void run(Effect.ignore(client.request(7, anyRequest, patience)))
    await expect.poll(() => node.requests, { timeout: patience }).toBe(2)
  })

  it("that has no coordinator gets a hint at the replication of its offsets", async () => {
    const { brokers } = await imitate(() => [int(4, 0), int(2, 15), int(2, -1), int(4, -1), sized(2, ""), int(4, -1)])
    expect(await failureIn(openTestClient({ brokers }).coordinator("g", patience))).toMatchObject({
      kind: "unavailable",
      code: 15,
      message: expect.stringMatching(/COORDINATOR_NOT_AVAILABLE.*offsets\.topic\.replication\.factor/)
    })
  })

  it("that is too old is named with its versions", async () => {
    const { brokers } = await imitate(itself, { metadataVersions: [0, 2] })
    expect(await failureIn(openTestClient({ brokers }).metadata([], fresh))).toMatchObject({
      kind: "setting",
      message: expect.stringContaining("supports Metadata versions 0 to 2, and this broker needs version 8 or 4")
    })
  })

  it.each([
    ["is too large", int(4, 2_000_000_000), "has 2000000000 bytes"],
    ["is for another request", sized(4, int(4, 99)), "wrong correlation ID"],
    ["is cut off", sized(4, Buffer.concat([int(4, 2), int(4, 0), int(4, 2_000_000_000)])), "malformed"]
  ])("whose response %s loses its connection", async (_, bytes, said) => {
    const { brokers, sockets } = await imitate(({ socket }) => void socket.write(bytes))
    expect((await failureIn(openTestClient({ brokers }).metadata([], fresh))).message).toContain(said)
    await expect.poll(() => sockets[0]?.destroyed, { timeout: patience }).toBe(true)
  })

  it("that advertises a dead address gets a hint at its settings", async () => {
    const port = await freePort()
    const client = openTestClient({ brokers: (await imitate(() => metadataOf("127.0.0.1", port))).brokers })
    await run(client.metadata([], fresh))
    expect((await failureIn(client.request(7, anyRequest, patience))).message)
      .toMatch(new RegExp(`^Kafka node 7 at 127.0.0.1:${port}: nothing listens.*advertised.listeners`))
  })

  it.each(["127.0.0.1", "localhost"])("cannot lead to %s if [outbound] denies it", async (host) => {
    const denied = await imitate(itself)
    const { brokers } = await imitate(() => metadataOf(host, denied.port), { host: "127.0.0.2" })
    const client = openTestClient({ brokers }, denying("127.0.0.1", "::1"))
    await run(client.metadata([], fresh))
    expect(await failureIn(client.request(7, anyRequest, patience)))
      .toMatchObject({ kind: "setting", message: expect.stringContaining("outbound.deny") })
    await run(client.metadata([], fresh))
    expect(denied.sockets).toEqual([])
  })

  const login = { sasl_mechanism: "scram-sha-256", username: "a", password: "hunter2" }
  const agreed = [int(2, 0), list([])]

  it("that lacks the mechanism names its own", async () => {
    const { brokers } = await imitate(() => [int(2, 33), list([[sized(2, "PLAIN")], [sized(2, "GSSAPI")]])])
    expect((await failureIn(openTestClient({ brokers, ...login }).metadata([], fresh))).message).toContain(
      "it offers PLAIN, GSSAPI"
    )
  })

  it("that repeats the password does not bring it into the error", async () => {
    const { brokers } = await imitate(({ body, key }) =>
      key === Key.saslHandshake ? agreed : [int(2, 58), sized(2, body.subarray(4)), int(4, 0)]
    )
    const { message } = await failureIn(
      openTestClient({ brokers, ...login, sasl_mechanism: "plain" }).metadata([], fresh)
    )
    expect([message.includes("********"), message.includes("hunter2")]).toEqual([true, false])
  })

  it.each([[4096, "does not prove"], [1, "iterations"], [2e9, "iterations"]])(
    "that fakes SCRAM with %i iterations is refused",
    async (iterations, said) => {
      const { brokers } = await imitate(({ body, key }) => {
        const nonce = /n=a,r=(\w+)/.exec(body.toString())?.[1]
        const reply = nonce === undefined ? "v=AAAA" : `r=${nonce}x,s=c2FsdA==,i=${iterations}`
        return key === Key.saslHandshake ? agreed : [int(2, 0), int(2, -1), sized(4, reply)]
      })
      expect((await failureIn(openTestClient({ brokers, ...login }).metadata([], fresh))).message).toContain(said)
    }
  )

  it("loses its connections when the scope of the client ends", async () => {
    const asked = Promise.withResolvers<void>()
    const { brokers, sockets } = await imitate(() => void asked.resolve())
    const target = Result.getOrThrow(kafkaTarget("sinks.test", settingsOf({ brokers })))
    const { waiting } = await run(Effect.scoped(Effect.flatMap(openKafka(target), (client) => {
      const waiting = failureIn(client.metadata([], { ...fresh, timeoutMillis: 600_000 }))
      return Effect.as(Effect.promise(() => asked.promise), { waiting })
    })))
    expect((await waiting).message).toContain("closed")
    await expect.poll(() => sockets.map(({ destroyed }) => destroyed), { timeout: patience }).toEqual([true])
  })
})

describe("the settings for Kafka", () => {
  it.each([
    [{}, []],
    [{ brokers: [] }, ["brokers"]],
    [{ username: "a", password: "b" }, ["username", "password"]],
    [{ sasl_mechanism: "plain", oauth_scope: "a" }, ["username", "password", "oauth_scope"]],
    [{ sasl_mechanism: "oauthbearer", password: "b", oauth_client_id: "a" }, [
      "password",
      "oauth_token_url",
      "oauth_client_secret"
    ]],
    [{ ca: "a", certificate: "b", key: "c" }, ["ca", "certificate", "key"]],
    [{ tls: true, tls_verify: false, ca: "a", certificate: "b" }, ["ca", "key"]]
  ])("%j has errors in %j", (written, keys) => {
    expect(kafkaErrors(settingsOf({ brokers: ["a:1"], ...written })).map(({ key }) => key)).toEqual(keys)
  })

  it("take only addresses with a port", () => {
    const addresses = [
      "kafka-1:9092",
      "[::1]:9092",
      "kafka",
      "kafka:0",
      "kafka:65536",
      "SSL://kafka:9092",
      "a:b@kafka:9092"
    ]
    expect(addresses.filter((one) => kafkaFields.brokers.codec.read([one]) !== undefined)).toEqual(
      addresses.slice(0, 2)
    )
  })
})
