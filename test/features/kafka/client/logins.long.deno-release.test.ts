// TLS, SASL and quotas against one real node, with a local token endpoint. Errors must name the cause and no secret.
import { once } from "node:events"
import * as fs from "node:fs"
import * as http from "node:http"
import * as https from "node:https"
import type { AddressInfo } from "node:net"
import { text } from "node:stream/consumers"
import { setTimeout as delay } from "node:timers/promises"
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { encodeBatch } from "../../../../src/features/kafka/client/recordBatch.ts"
import { metadata, produce } from "../../../../src/features/kafka/client/wire.ts"
import { writeOnce } from "../../messageRules/sinks/withSink.ts"
import { Kafka, type KafkaListener, kafkaStartMillis, kafkaUsers, missingKafka } from "../../../support/Kafka.ts"
import { denying, failureIn, fresh, openTestClient, patience, run, settingsOf } from "./openTestClient.ts"

const part = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url")
const unsignedJwt = (seconds: number) =>
  `${part({ alg: "none" })}.${part({ sub: "admin", exp: Date.now() / 1000 + seconds })}.`

describe.skipIf(missingKafka !== undefined)("logins to Kafka", () => {
  let kafka: Kafka
  beforeAll(async () => void (kafka = await Kafka.shared()), kafkaStartMillis)
  afterAll(() => kafka?.stop())

  const at = (listener: KafkaListener, settings = {}) =>
    openTestClient({ brokers: kafka.brokers(listener), ...settings })
  const works = async (...all: Parameters<typeof at>) =>
    expect((await run(at(...all).metadata([], fresh))).clusterId).not.toBe("")
  const failure = (...all: Parameters<typeof at>) => failureIn(at(...all).metadata([], fresh))
  const trusting = () => ({ tls: true, ca: kafka.file("ca.crt") })
  const admin = { sasl_mechanism: "plain", username: "admin", password: kafkaUsers.admin }

  it.each(["plain", "scram-sha-256", "scram-sha-512"])("%s, with and without TLS", async (sasl_mechanism) => {
    await works("sasl", { ...admin, sasl_mechanism })
    await works("saslTls", { ...admin, sasl_mechanism, ...trusting() })
    for (const username of ["admin", "a,b=c,d"]) {
      const wrong = await failure("sasl", { sasl_mechanism, username, password: "hunter2" })
      expect(wrong).toMatchObject({ kind: "setting", codeName: "SASL_AUTHENTICATION_FAILED" })
      expect(wrong.message).not.toContain("hunter2")
    }
  })

  it("reads the file of a password for each login", async () => {
    const file = kafka.file("password.txt")
    const client = at("sasl", { ...admin, password: `file://${file}` })
    expect(await failureIn(client.metadata([], fresh))).toMatchObject({
      kind: "setting",
      message: expect.stringContaining("sinks.test.password")
    })
    fs.writeFileSync(file, `${kafkaUsers.admin}\n`)
    await run(client.metadata([], fresh))
  })

  it("shows a client certificate, and verifies the server's", async () => {
    const own = (name: string) => ({ certificate: kafka.file(`${name}.crt`), key: kafka.file(`${name}.key`) })
    await works("mutualTls", { ...trusting(), ...own("client") })
    await works("saslTls", { ...admin, tls: true, tls_verify: false })
    expect((await failure("mutualTls", trusting())).message).toContain("client certificate")
    expect((await failure("mutualTls", { ...trusting(), ...own("stranger") })).message).toContain("client certificate")
    const untrusted = await failure("saslTls", { ...admin, tls: true })
    expect([untrusted.kind, untrusted.message]).toEqual(["setting", expect.stringContaining("Check sinks.test.ca")])
  })

  it("names the cause if the port and the settings do not fit", async () => {
    expect((await failure("saslTls", admin)).message).toMatch(/expects TLS.*tls = true/)
    expect((await failure("plain", trusting())).message).toContain("set tls = false")
    expect((await failure("sasl")).message).toContain("set sasl_mechanism")
    expect((await failure("plain", admin)).message).toContain("does not use SASL")
  })

  it("names a topic and a group that the ACLs deny", async () => {
    const [client, topic] = [
      at("sasl", { ...admin, username: "app", password: kafkaUsers.app }),
      await kafka.createTopic()
    ]
    expect((await run(client.metadata([topic], fresh))).topics.get(topic)).toMatchObject({ kind: "setting", code: 29 })
    expect(await failureIn(client.coordinator(topic, patience))).toMatchObject({ kind: "setting", code: 30 })
  })

  it("learns of a quota from the response", async () => {
    const name = await kafka.createTopic()
    await Promise.all([kafka.allow("slow", "write", "topic", name), kafka.limitRate("slow", 10_000)])
    const client = at("sasl", { ...admin, username: "slow", password: kafkaUsers.slow })
    await run(client.metadata([name], fresh))
    const batch = encodeBatch([{ key: null, value: "x".repeat(20_000), headers: [], timestamp: 0 }], {
      producerId: -1n,
      producerEpoch: -1,
      firstSequence: -1,
      compression: "none"
    })
    const send = () =>
      run(client.request(1, produce([{ name, partitions: [{ index: 0, batch }] }], patience), patience))
    await expect.poll(async () => (await send()).throttleTimeMs, { timeout: patience, interval: 1 }).toBeGreaterThan(0)
    expect((await send()).responses).toMatchObject([{ partitionResponses: [{ errorCode: 0 }] }])
  })

  describe("with OAUTHBEARER", () => {
    const clientSecret = "s3cret:+ä"

    const tokenEndpoint = async (respond: () => readonly [status: number, body: unknown], isSecure = false) => {
      const requests: Array<{ authorization: string | undefined; form: string }> = []
      const serve: http.RequestListener = async (request, response) => {
        requests.push({ authorization: request.headers.authorization, form: await text(request) })
        const [status, body] = respond()
        response.writeHead(status, { location: "/elsewhere" }).end(JSON.stringify(body))
      }
      const pair = { cert: fs.readFileSync(kafka.file("server.crt")), key: fs.readFileSync(kafka.file("server.key")) }
      const server = (isSecure ? https.createServer(pair, serve) : http.createServer(serve)).listen(
        0,
        isSecure ? "127.0.0.1" : "127.0.0.2"
      )
      await once(server, "listening")
      onTestFinished(() => void server.close().closeAllConnections())
      const { address, port } = server.address() as AddressInfo
      const settings = {
        sasl_mechanism: "oauthbearer",
        oauth_token_url: `${isSecure ? "https" : "http"}://${address}:${port}/token`,
        oauth_client_id: "broker",
        oauth_client_secret: clientSecret
      }
      return { requests, settings }
    }

    it("uses one token for all connections, and trusts the CA of the settings for the endpoint", async () => {
      const { requests, settings } = await tokenEndpoint(
        () => [200, { access_token: unsignedJwt(600), expires_in: 600 }],
        true
      )
      const client = at("saslTls", {
        ...settings,
        ...trusting(),
        oauth_scope: "a b",
        oauth_extensions: ["logicalCluster=lkc-1"]
      })
      await run(client.metadata([], fresh))
      await run(client.request(1, produce([{ name: "absent", partitions: [] }], patience), patience))
      const credentials = Buffer.from("broker:s3cret%3A%2B%C3%A4").toString("base64")
      expect(requests).toEqual([{
        authorization: `Basic ${credentials}`,
        form: "grant_type=client_credentials&scope=a+b"
      }])
    })

    it("serves the sink, with TLS", async () => {
      const { settings } = await tokenEndpoint(() => [200, { access_token: unsignedJwt(600), expires_in: 600 }], true)
      const topic = await kafka.createTopic()
      const login = settingsOf({ brokers: kafka.brokers("saslTls"), ...settings, ...trusting() })
      expect(await writeOnce({ type: "kafka", topic, ...login }, "${n}", { n: 1 })).toBeUndefined()
      expect((await kafka.consume(topic)).map(({ value }) => String(value))).toEqual(["1"])
    })

    it("logs in again before Kafka ends the session", async () => {
      let seconds = 3
      const { requests, settings } = await tokenEndpoint(
        () => [200, { access_token: unsignedJwt(seconds), expires_in: seconds }]
      )
      const client = at("sasl", settings)
      // A slow machine may not use the first token in time.
      await expect.poll(() => run(client.metadata([], fresh)), { timeout: patience }).toBeDefined()
      const before = requests.length
      seconds = 600
      await delay(3_100)
      await Promise.all([1, 2, 3].map(() => run(client.request(1, metadata([], false), patience))))
      expect(requests.length).toBe(before + 1)
    })

    it("asks for a new token after Kafka has rejected one", async () => {
      let token = unsignedJwt(-600)
      const { settings } = await tokenEndpoint(() => [200, { access_token: token, expires_in: 600 }])
      const client = at("sasl", settings)
      const rejected = await failureIn(client.metadata([], fresh))
      expect(rejected).toMatchObject({ kind: "setting", codeName: "SASL_AUTHENTICATION_FAILED" })
      expect(rejected.message).not.toContain(token)
      token = unsignedJwt(600)
      await run(client.metadata([], fresh))
    })

    it.each([
      [401, { error: "invalid_client", error_description: clientSecret }, "setting", "401 (invalid_client)"],
      [503, "busy", "unavailable", "503"],
      [307, "", "setting", "307"],
      [200, { access_token: "a\x01b" }, "setting", "without a valid access_token"],
      [200, { access_token: "a".repeat(300_000) }, "setting", "without a valid access_token"]
    ])("reports a bad response of the endpoint, case %#", async (status, body, kind, said) => {
      const { requests, settings } = await tokenEndpoint(() => [status, body])
      const failed = await failure("sasl", settings)
      expect([failed.kind, failed.message, requests.length]).toEqual([kind, expect.stringContaining(said), 1])
      expect(failed.message).not.toContain(clientSecret)
    })

    it("applies [outbound] to the token URL", async () => {
      const { requests, settings } = await tokenEndpoint(() => [200, { access_token: unsignedJwt(600) }])
      const limited = (deny: string) => openTestClient({ brokers: kafka.brokers("sasl"), ...settings }, denying(deny))
      const refused = await failureIn(limited("127.0.0.2").metadata([], fresh))
      expect([refused.kind, refused.message, requests]).toEqual([
        "setting",
        expect.stringContaining("outbound.deny"),
        []
      ])
      await run(limited("127.0.0.3").metadata([], fresh))
    })
  })
})
