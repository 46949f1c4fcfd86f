// Tokens that are valid only for the holder of a key (claim cnf), at a TLS listener of a real broker.
import mqtt from "mqtt"
import { hash, X509Certificate } from "node:crypto"
import { expect, it, onTestFinished } from "vitest"
import { adminCall } from "../../support/adminCall.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { login } from "../../broker/connection/tokenClients.ts"
import { onlyTokens } from "./provider.ts"
import { secret } from "./tokens.ts"

it("a bound token logs in only with its client certificate", async () => {
  const inner = await startInnerBroker(fromToml(`${onlyTokens}auth_jwt.secret = "${secret}"`))
  onTestFinished(() => inner.stop())
  const post = async (path, body) => (await adminCall(inner, "POST", `/api/v1/certificates${path}`, body)).body
  const [own, other] = [await post("/clients", { name: "ann" }), await post("/clients", { name: "ann" })]
  const { authority, certificate, key } = await post("", { hosts: ["127.0.0.1"] })
  const tls = { address: "127.0.0.1", port: 0, certificate, key, ca: own.ca_file, client_certificate: "optional" }
  expect((await adminCall(inner, "PATCH", "/api/v1/config", { set: { "listeners.tls": tls } })).status).toBe(200)
  const url = `mqtts://127.0.0.1:${inner.broker.addresses.find(({ name }) => name === "tls").port}`
  const codeOf = async (cnf, holder = {}) => {
    const options = { ca: authority, cert: holder.certificate, key: holder.key, protocolVersion: 5, reconnectPeriod: 0 }
    return mqtt.connectAsync(url, { ...options, ...await login("pump", { cnf }) }, false)
      .then((client) => client.endAsync().then(() => 0), ({ code }) => code)
  }
  const bound = { "x5t#S256": hash("sha256", new X509Certificate(own.certificate).raw, "base64url") }
  expect(await codeOf(bound, own)).toBe(0)
  expect(await codeOf(undefined)).toBe(0)
  for (const refused of [[bound, other], [bound], [{ jkt: "a" }, own], [{ ...bound, jkt: "a" }, own], [{}], [null]]) {
    expect(await codeOf(...refused)).toBe(0x86)
  }
})
