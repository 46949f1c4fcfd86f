// What `dial` says about the TLS of a remote broker: each failure names the cause in words.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import type { SeenCertificate } from "../../../src/base/platform/outbound/dialTls.ts"
import { checkedPair } from "../../../src/base/platform/TlsContext.ts"
import { afterAll } from "vitest"
import { dial, type DialTarget } from "../../../src/base/platform/outbound/dial.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { Dialed, plainTls } from "./Dialed.ts"
import { RemoteServers } from "./RemoteServers.ts"

const servers = new RemoteServers()
afterAll(() => servers.close())

const trusting = (): Partial<DialTarget["tls"]> => ({ ca: certificates().text("ca.crt"), serverName: "localhost" })

describe.skipIf(opensslMissing !== undefined)("dial over TLS", () => {
  it("sends the server name and the ALPN protocols, and shows the certificate of the remote broker", async () => {
    const names: Array<string> = []
    const { accepted, address } = await servers.listen("mqtts", {
      ALPNProtocols: ["other", "x-amzn-mqtt-ca"],
      SNICallback: (name, respond) => {
        names.push(name)
        respond(null)
      }
    })
    const found = await new Promise<readonly [SeenCertificate, string, string | undefined]>((resolve, reject) =>
      dial(
        { address, timeoutMillis: 30_000, tls: { ...plainTls, ...trusting(), alpn: ["x-amzn-mqtt-ca"] } },
        { open: (socket) => socket.end(), data: () => {}, drain: () => {}, close: () => {} },
        reject,
        { onCertificate: (certificate, version, alpn) => resolve([certificate, version, alpn]) }
      )
    )
    await accepted
    const [certificate, version, alpn] = found
    assert.deepStrictEqual(names, ["localhost"])
    assert.deepStrictEqual([version, alpn], ["TLSv1.3", "x-amzn-mqtt-ca"])
    assert.deepStrictEqual(certificate.names.slice(0, 2), ["localhost", "127.0.0.1"])
    assert.strictEqual(certificate.issuer, "O=emqttd test, CN=Test CA")
    assert.isAbove(certificate.validTo.getTime(), Date.now())
  })

  it("accepts the IP address of a certificate without a server name", async () => {
    const { address } = await servers.listen("mqtts")
    const dialed = new Dialed(address, { ...trusting(), serverName: undefined })
    const socket = await dialed.opened()
    socket.destroy()
  })

  it("names the CA that is not known", async () => {
    const { address } = await servers.listen("mqtts")
    const { reason, step } = await new Dialed(address, { ...trusting(), ca: undefined }).failed()
    assert.strictEqual(step, "tls")
    assert.strictEqual(reason, "the certificate is from an unknown CA: O=emqttd test, CN=Test CA")
  })

  it("names the hosts of a certificate for another name, unless verifyName is false", async () => {
    const { certificate: cert, key } = certificates().pair("other")
    const { address } = await servers.listen("mqtts", { cert, key })
    const { code, reason } = await new Dialed(address, trusting()).failed()
    assert.strictEqual(code, "ERR_TLS_CERT_ALTNAME_INVALID")
    assert.strictEqual(reason, "the certificate is for other.example, *.other.example, and not for localhost")
    const unchecked = new Dialed(address, { ...trusting(), verifyName: false })
    const socket = await unchecked.opened()
    socket.destroy()
    const stranger = await new Dialed(address, { ...trusting(), verifyName: false, ca: undefined }).failed()
    assert.include(stranger.reason, "unknown CA")
  })

  it("names a certificate that signs itself, and accepts it as its own CA", async () => {
    const { certificate: cert, key } = certificates().pair("stranger")
    const { address } = await servers.listen("mqtts", { cert, key })
    const { reason } = await new Dialed(address, trusting()).failed()
    assert.strictEqual(reason, "the certificate is self-signed, so no CA vouches for it")
    const trusted = new Dialed(address, { ca: cert, serverName: "stranger" })
    const socket = await trusted.opened()
    socket.destroy()
  })

  it("says when a certificate expired", async () => {
    const { certificate: cert, key } = certificates().expired()
    const { address } = await servers.listen("mqtts", { cert, key })
    const { code, reason } = await new Dialed(address, trusting()).failed()
    assert.strictEqual(code, "CERT_HAS_EXPIRED")
    assert.match(reason, /^the certificate expired on 2020-02-01$/)
  })

  it("sends a client certificate, and says if the remote broker requires one", async () => {
    const ca = certificates().text("ca.crt")
    const asks = { requestCert: true, rejectUnauthorized: true, ca }
    const { accepted, address } = await servers.listen("mqtts", asks)
    const without = new Dialed(address, trusting())
    // With TLS 1.3 a client learns it only after its own part of the handshake.
    await without.until(() => without.calls.includes("close"))
    assert.deepStrictEqual(without.calls, ["open", "close"])
    assert.strictEqual(without.closeReason, "the remote broker requires a client certificate")
    const dialed = new Dialed(address, { ...trusting(), ...certificates().pair("client") })
    const socket = await dialed.opened()
    const remote = await accepted
    remote.write("welcome")
    await dialed.until(() => dialed.bytes === 7)
    socket.destroy()
  })

  it("says that the remote broker accepts none of the ALPN protocols", async () => {
    const { address } = await servers.listen("mqtts", { ALPNProtocols: ["other"] })
    const { reason, step } = await new Dialed(address, { ...trusting(), alpn: ["mqtt"] }).failed()
    assert.deepStrictEqual([step, reason], ["tls", "the remote broker accepts none of the ALPN protocols"])
  })

  it("says that the remote broker does not speak TLS, or does not respond", async () => {
    const { accepted, port } = await servers.listen("mqtt")
    void accepted.then((remote) => remote.write("HTTP/1.1 400 Bad Request\r\n\r\n"))
    const spoken = await new Dialed(`mqtts://127.0.0.1:${port}`, trusting()).failed()
    assert.deepStrictEqual([spoken.step, spoken.reason], ["tls", "the remote broker does not speak TLS on this port"])
    const silent = await servers.listen("mqtt")
    const late = await new Dialed(`mqtts://127.0.0.1:${silent.port}`, trusting(), 200).failed()
    assert.deepStrictEqual([late.step, late.code, late.reason], [
      "tls",
      "ETIMEDOUT",
      "the remote broker does not respond"
    ])
  })

  it("accepts one file with the certificate and its key", () => {
    const { certificate, key } = certificates().pair("client")
    const both = certificate + key
    assert.doesNotThrow(() => Effect.runSync(checkedPair("certificate", { certificate: both, key: both })))
  })

  it("says which of its own files is wrong, before it connects", async () => {
    const [client, other] = [certificates().pair("client"), certificates().pair("other")]
    const cases: ReadonlyArray<readonly [Partial<DialTarget["tls"]>, RegExp]> = [
      [{ ca: "no PEM" }, /^ca: there is no PEM certificate in it$/],
      [{ certificate: client.certificate }, /a client certificate needs its key/],
      [{ certificate: client.certificate, key: other.key }, /do not belong together/]
    ]
    const { address } = await servers.listen("mqtts")
    for (const [tls, expected] of cases) {
      const failure = await new Dialed(address, { ...trusting(), ...tls }).failed()
      assert.strictEqual(failure.step, "tls")
      assert.match(failure.reason, expected)
    }
  })
})
