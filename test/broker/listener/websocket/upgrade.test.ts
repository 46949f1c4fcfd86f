// The request with which a WebSocket begins: what is accepted, and what everybody else reads.
import { assert, describe, it } from "@effect/vitest"
import { checkUpgrade, notHttp, type UpgradeRules } from "../../../../src/broker/listener/websocket/upgrade.ts"

const rules: UpgradeRules = {
  paths: ["/mqtt"],
  requireSubprotocol: true,
  allowedOrigins: [],
  trustForwardedFor: false,
  favoursLoopback: false
}

const good: ReadonlyArray<readonly [string, string]> = [
  ["Host", "broker"],
  ["Upgrade", "websocket"],
  ["Connection", "keep-alive, Upgrade"],
  ["Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="],
  ["Sec-WebSocket-Version", "13"],
  ["Sec-WebSocket-Protocol", "mqtt"]
]

/** A good request with some headers changed; "" leaves one out. */
const request = (changes: Readonly<Record<string, string>> = {}, line = "GET /mqtt HTTP/1.1"): Buffer => {
  const headers = new Map(good)
  for (const [name, value] of Object.entries(changes)) {
    if (value === "") headers.delete(name)
    else headers.set(name, value)
  }
  return Buffer.from(`${line}\r\n${[...headers].map(([name, value]) => `${name}: ${value}\r\n`).join("")}\r\n`)
}

const upgrade = (
  head: Buffer,
  changed: Partial<UpgradeRules> = {},
  remoteAddress = "192.0.2.1",
  hasCertificate = false
) => {
  const result = checkUpgrade(head, { ...rules, ...changed }, { remoteAddress, hasCertificate })
  return { ...result, text: result.response.toString() }
}

describe("checkUpgrade", () => {
  it("responds to the example of RFC 6455", () => {
    assert.strictEqual(
      upgrade(request()).text,
      "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
        "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
    )
  })

  it.each<readonly [string, string]>([
    ["mqtt", "mqtt"],
    ["mqttv3.1", "mqttv3.1"],
    ["mqttv3.1.1", "mqttv3.1.1"],
    ["mqttv3.1, mqtt", "mqttv3.1"],
    ["soap, mqtt", "mqtt"]
  ])("[MQTT-6.0.0-3] [MQTT-6.0.0-4] [MQTT5-6.0.0-3] [MQTT5-6.0.0-4] offered %j, chosen %j", (offered, chosen) => {
    assert.include(
      upgrade(request({ "Sec-WebSocket-Protocol": offered })).text,
      `\r\nSec-WebSocket-Protocol: ${chosen}\r\n`
    )
  })

  it("accepts header names in any case, and a query after the path", () => {
    const shouted = request({}, "GET /mqtt?token=1 HTTP/1.1").toString().replace(
      "Upgrade: websocket",
      "UPGRADE:WebSocket"
    )
    assert.strictEqual(upgrade(Buffer.from(shouted))._tag, "Accepted")
  })

  it.each<readonly [what: string, head: Buffer, status: number, reason: string, text: RegExp]>([
    [
      "plain HTTP",
      request({ Upgrade: "" }, "GET / HTTP/1.1"),
      426,
      "plain HTTP",
      /speaks MQTT over WebSocket at \/mqtt/
    ],
    [
      "plain POST",
      request({ Connection: "close" }, "POST /mqtt HTTP/1.1"),
      426,
      "plain HTTP",
      /Upgrade: websocket\r\n/
    ],
    ["a wrong path", request({}, "GET /ws HTTP/1.1"), 404, "path /ws", /ws:\/\/…\/mqtt/],
    ["a path that only begins well", request({}, "GET /mqtt/x HTTP/1.1"), 404, "path /mqtt/x", /404 Not Found/],
    ["no GET", request({}, "PUT /mqtt HTTP/1.1"), 405, "not a GET request", /\r\nAllow: GET\r\n/],
    ["HTTP/1.0", request({}, "GET /mqtt HTTP/1.0"), 400, "not an HTTP/1.1 request", /400 Bad Request/],
    ["a header without a colon", request({ "X\r\nNonsense": "1" }), 400, "not an HTTP/1.1 request", /400 Bad Request/],
    [
      "version 8",
      request({ "Sec-WebSocket-Version": "8" }),
      426,
      "unsupported WebSocket version",
      /\r\nSec-WebSocket-Version: 13\r\n/
    ],
    ["no version", request({ "Sec-WebSocket-Version": "" }), 426, "unsupported WebSocket version", /version 13/],
    ["no key", request({ "Sec-WebSocket-Key": "" }), 400, "invalid Sec-WebSocket-Key", /16 bytes/],
    ["a short key", request({ "Sec-WebSocket-Key": "YWJj" }), 400, "invalid Sec-WebSocket-Key", /16 bytes/],
    ["no subprotocol", request({ "Sec-WebSocket-Protocol": "" }), 400, "no subprotocol", /must offer .*"mqtt"/],
    [
      "another subprotocol",
      request({ "Sec-WebSocket-Protocol": "MQTT" }),
      400,
      "subprotocol MQTT",
      /must offer .*"mqtt"/
    ]
  ])("%s", (_, head, status, reason, text) => {
    const refused = upgrade(head)
    assert.deepInclude(refused, { _tag: "Refused", status, reason })
    assert.match(refused.text, new RegExp(`^HTTP/1.1 ${status} `))
    assert.match(refused.text, text)
    const [top = "", body = ""] = refused.text.split("\r\n\r\n")
    assert.include(top, `\r\nContent-Length: ${Buffer.byteLength(body)}`)
    assert.match(top, /\r\nConnection: .*close/)
  })

  it("without require_subprotocol, accepts a client without a subprotocol, but not with an unknown one", () => {
    const lenient = { requireSubprotocol: false }
    const none = upgrade(request({ "Sec-WebSocket-Protocol": "" }), lenient)
    assert.strictEqual(none._tag, "Accepted")
    assert.notInclude(none.text, "Sec-WebSocket-Protocol")
    assert.strictEqual(upgrade(request({ "Sec-WebSocket-Protocol": "soap" }), lenient)._tag, "Refused")
  })

  it("refuses pages of other origins if origins are configured, and accepts clients that send no origin", () => {
    const strict = { allowedOrigins: ["https://example.com", "http://localhost:8080"] }
    assert.strictEqual(upgrade(request({ Origin: "https://elsewhere.com" }))._tag, "Accepted")
    assert.strictEqual(upgrade(request({ Origin: "https://Example.com" }), strict)._tag, "Accepted")
    assert.strictEqual(upgrade(request(), strict)._tag, "Accepted")
    for (const origin of ["https://elsewhere.com", "http://example.com", "https://example.com.evil", "null"]) {
      assert.deepInclude(upgrade(request({ Origin: origin }), strict), { status: 403, reason: `origin ${origin}` })
    }
  })

  it("if local clients have more rights, refuses a browser on this machine for pages of other sites", () => {
    const from = (origin: string, address: string, changed: Partial<UpgradeRules> = {}): string =>
      upgrade(request({ Origin: origin }), { favoursLoopback: true, ...changed }, address)._tag
    const own = ["http://localhost:3000", "https://127.0.0.1", "http://[::1]:80", "http://app.localhost"]
    for (const origin of own) assert.strictEqual(from(origin, "127.0.0.1"), "Accepted", origin)
    const foreign = ["https://example.com", "null", "http://localhost.example.com", "http://127.0.0.1.example.com"]
    for (const origin of foreign) {
      assert.strictEqual(from(origin, "127.0.0.1"), "Refused", origin)
      assert.strictEqual(from(origin, "192.0.2.1"), "Accepted", origin)
      assert.strictEqual(from(origin, "127.0.0.1", { favoursLoopback: false }), "Accepted", origin)
      assert.strictEqual(from(origin, "127.0.0.1", { allowedOrigins: [origin] }), "Accepted", origin)
    }
    const proxied = request({ Origin: "https://example.com", "X-Forwarded-For": "192.0.2.1" })
    const trusting = { favoursLoopback: true, trustForwardedFor: true }
    assert.strictEqual(upgrade(proxied, trusting, "127.0.0.1")._tag, "Accepted")
    // The proxy names somebody elsewhere, so this is no browser on the broker's machine, whether the header is trusted or not.
    assert.strictEqual(upgrade(proxied, { favoursLoopback: true }, "127.0.0.1")._tag, "Accepted")
  })

  it("with a client certificate, only pages of the request's own origin connect", () => {
    const from = (origin: string, host: string, changed: Partial<UpgradeRules> = {}) =>
      upgrade(request({ Origin: origin, Host: host }), changed, "192.0.2.1", true)
    const own = [["https://mqtt.example:8084", "mqtt.example:8084"], [
      "https://mqtt.example",
      "mqtt.example:443"
    ]] as const
    for (const [origin, host] of own) assert.strictEqual(from(origin, host)._tag, "Accepted", origin)
    const others = [
      "https://example.com",
      "https://mqtt.example",
      "http://mqtt.example:8084",
      "https://mqtt.example:80844",
      "https://mqtt.example:8084.example.com",
      "null"
    ]
    for (const origin of others) {
      const refused = from(origin, "mqtt.example:8084")
      assert.match(refused.text, /^HTTP\/1.1 403 /, origin)
      assert.include(refused._tag === "Refused" ? refused.reason : "", "ws_allowed_origins")
      assert.strictEqual(from(origin, "mqtt.example:8084", { allowedOrigins: [origin] })._tag, "Accepted", origin)
    }
    assert.strictEqual(upgrade(request({ Host: "" }), {}, "192.0.2.1", true)._tag, "Accepted", "no browser")
    assert.strictEqual(upgrade(request({ Host: "", Origin: "https://" }), {}, "192.0.2.1", true)._tag, "Refused")
  })

  it.each<readonly [string, string]>([
    ["192.0.2.1", "192.0.2.1"],
    ["10.9.9.9, 192.0.2.1", "192.0.2.1"],
    ["192.0.2.1:4711", "192.0.2.1"],
    ["[2001:db8::1]:4711", "2001:db8::1"],
    ["2001:db8::1", "2001:db8::1"],
    ["192.0.2.1, ", "192.0.2.1"]
  ])("trusted X-Forwarded-For: %s is %s", (value, address) => {
    const head = request({ "X-Forwarded-For": value })
    assert.deepInclude(upgrade(head, { trustForwardedFor: true }, "127.0.0.1"), { _tag: "Accepted", address })
  })

  it("trusted X-Forwarded-For: a loopback address belongs to the proxy's machine", () => {
    const head = request({ "X-Forwarded-For": "127.0.0.1" })
    for (const proxy of ["127.0.0.1", "192.0.2.9"]) {
      assert.deepInclude(upgrade(head, { trustForwardedFor: true }, proxy), { _tag: "Accepted", address: undefined })
    }
  })

  it.each(["", "unknown", "192.0.2.1, unknown", "192.0.2.1, <script>", "_hidden", ","])(
    "trusted X-Forwarded-For: with %j the client is refused",
    (value) => {
      const refused = upgrade(request({ "X-Forwarded-For": value }), { trustForwardedFor: true }, "127.0.0.1")
      assert.match(refused.text, /^HTTP\/1.1 400 [^]*X-Forwarded-For/)
    }
  )

  it.each<readonly [string, string, string | undefined]>([
    ["X-Forwarded-For", "192.0.2.1", "0.0.0.0"],
    ["X-Forwarded-For", "192.0.2.1, 127.0.0.1", "0.0.0.0"],
    ["X-Forwarded-For", "unknown", "0.0.0.0"],
    ["X-Real-IP", "2001:db8::1", "0.0.0.0"],
    ["Forwarded", `for="[2001:db8::1]:4711";proto=https`, "0.0.0.0"],
    ["Forwarded", "proto=https;For=192.0.2.1, for=127.0.0.1", "0.0.0.0"],
    ["X-Forwarded-For", "127.0.0.1, ::1", undefined],
    ["Forwarded", `by=192.0.2.1;for="[::1]:4711"`, undefined]
  ])("untrusted %s: %s makes a client of a proxy on this machine %s", (name, value, address) => {
    assert.deepInclude(upgrade(request({ [name]: value }), {}, "127.0.0.1"), { _tag: "Accepted", address })
    assert.deepInclude(upgrade(request({ [name]: value })), { _tag: "Accepted", address: undefined })
  })

  it("recognises other protocols by their first byte", () => {
    assert.isUndefined(notHttp("G".charCodeAt(0), ["/mqtt"]))
    assert.match(notHttp(0x10, ["/mqtt"])?.reason ?? "", /^MQTT without WebSocket/)
    assert.match(notHttp(0x16, ["/mqtt"])?.reason ?? "", /^TLS/)
    assert.strictEqual(notHttp(0, ["/mqtt"])?.status, 400)
  })
})
