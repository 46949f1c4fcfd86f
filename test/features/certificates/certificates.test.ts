// Certificates over the management API of a real broker.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { createPrivateKey, X509Certificate } from "node:crypto"
import { maxUploads } from "../../../src/access/uploads/Uploads.ts"
import { makeCa } from "../../../src/broker/listener/certificates/makeCertificate.ts"
import { adminCall } from "../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { onTestFinished, vi } from "vitest"

let inner: InnerBroker
beforeAll(async () => void (inner = await startInnerBroker()))
afterAll(() => inner.stop())

const show = async () => (await adminCall(inner, "GET", "/api/v1/certificates")).body
const create = (...hosts: ReadonlyArray<string>) => adminCall(inner, "POST", "/api/v1/certificates", { hosts })
const textOf = (name: string): string => inner.broker.builtIn.uploads.find(name)?.text ?? ""

describe("certificates", () => {
  it("have no CA at first, and a wrong host makes none", async () => {
    const { body, status } = await create("localhost", "broker:8883")
    assert.strictEqual(status, 400)
    assert.match(body.message, /^hosts: .*"broker:8883"/)
    assert.strictEqual((await create()).status, 400)
    const { authority, hosts } = await show()
    assert.isNull(authority)
    assert.include(hosts, "localhost")
  })

  it("are not signed by an upload that only has the name of the CA", async () => {
    const text = makeCa(Date.now()).certificate + makeCa(Date.now()).key
    inner.broker.builtIn.uploads.put({ name: "emqttd-authority-000000000000.pem", text })
    assert.isNull((await show()).authority)
  })

  it("share one CA, also if they are asked for at once, and no response has a key", async () => {
    const made = (await Promise.all([create("One.example"), create("192.0.2.2")])).map(({ body }) => body)
    const { authority } = await show()
    assert.deepStrictEqual(made.map(({ hosts }) => hosts), [["one.example"], ["192.0.2.2"]])
    for (const one of made) {
      const certificate = new X509Certificate(textOf(one.certificate))
      assert.strictEqual(one.authority, authority)
      assert.isTrue(certificate.verify(new X509Certificate(authority).publicKey))
      assert.isTrue(certificate.checkPrivateKey(createPrivateKey(textOf(one.key))))
      assert.isAbove(one.expires_at, Date.now())
    }
    assert.notInclude(JSON.stringify([made, authority]), "PRIVATE")
  })

  it("leave no file behind if there is room for only one of the two", async () => {
    const { uploads } = inner.broker.builtIn
    for (let count = uploads.all().length; count < maxUploads - 1; count++) {
      uploads.put({ name: `filler${count}-000000000000.pem`, text: "" })
    }
    assert.strictEqual((await create("localhost")).status, 409)
    assert.strictEqual(uploads.all().length, maxUploads - 1)
  })
})

for (const [side, path] of [["server", ""], ["client", "/clients"]]) {
  it(`an expired CA for ${side}s issues nothing until it is rotated`, async () => {
    const own = await startInnerBroker()
    onTestFinished(() => own.stop())
    const post = (to, body) => adminCall(own, "POST", `/api/v1/certificates${to}`, body)
    const issue = () => post(path, side === "server" ? { hosts: ["localhost"] } : { name: "meter" })
    assert.isBelow((await issue()).status, 300)
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 30 * 365 * 86_400_000 })
    onTestFinished(() => void vi.useRealTimers())
    const { body, status } = await issue()
    assert.strictEqual(status, 409)
    assert.include(body.message, `emqttd ctl certificates ca rotate ${side}`)
    // Clients must learn a new CA for servers before it signs, so that rotation has more steps.
    if (side === "server") return
    assert.isBelow((await post("/cas/rotate", { purpose: side })).status, 300)
    assert.isAbove((await issue()).body.expires_at, Date.now())
  })
}
