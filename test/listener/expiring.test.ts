// What the operator reads before a certificate or a revocation list ends.
import { assert, describe, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { defaultListener } from "../../src/config/Settings.ts"
import { expiring } from "../../src/listener/expiring.ts"
import { listExpiries } from "../../src/platform/revocation.ts"
import { run } from "../cli/EmqttdProcess.ts"
import { certificates, opensslMissing } from "../support/certificates.ts"
import { startInnerBrokerWithoutStore } from "../support/innerBroker.ts"

const day = 86_400_000

describe.skipIf(opensslMissing !== undefined)("a listener's files that end soon", () => {
  it("names a revocation list from seven days before it expires", () => {
    const files = certificates()
    const crl = files.text("crl.pem")
    const at = listExpiries(crl)[0]?.at ?? 0
    const settings = { ...defaultListener, name: "tls", crl: "/etc/crl.pem", certificate: "/etc/server.crt" }
    const told = (now: number) =>
      expiring(settings, { ...files.pair("server"), ca: undefined, crl, names: [] }, now)
        .filter((line) => line.includes(".crl"))
    assert.deepStrictEqual(told(at - 7 * day - 1), [])
    const list = `listeners.tls.crl: the revocation list of "Test CA" in /etc/crl.pem`
    assert.include(told(at - 7 * day)[0], `${list} expires at ${new Date(at).toISOString()}; the broker rejects all`)
    assert.include(told(at + 1)[0], `${list} has expired at`)
  })

  it("emqttd check and the log show the warnings", async () => {
    const { folder } = certificates()
    const [certificate, key, file] = ["short.crt", "short.key", "short.toml"].map((name) => join(folder, name))
    const subject = [
      "-subj",
      "/CN=localhost",
      "-days",
      "3",
      "-nodes",
      "-newkey",
      "ec",
      "-pkeyopt",
      "ec_paramgen_curve:P-256"
    ]
    spawnSync("openssl", ["req", "-x509", ...subject, "-keyout", key ?? "", "-out", certificate ?? ""])
    const table = `[listeners.tls]\naddress = "127.0.0.1"\nport = 0\ncertificate = "${certificate}"\nkey = "${key}"\n`
    writeFileSync(file ?? "", table)
    const { code, stderr } = await run(["check", "--config", file ?? ""])
    const line = new RegExp(`listeners\\.tls\\.certificate: the certificate in ${certificate} expires at 20\\d\\d-`)
    assert.match(stderr, line)
    assert.strictEqual(code, 0)
    const inner = await startInnerBrokerWithoutStore((all) => ({
      ...all,
      listeners: [{ ...defaultListener, name: "tls", type: "tls", address: "127.0.0.1", port: 0, certificate, key }]
    }))
    assert.match(inner.lines.join("\n"), line)
    await inner.stop()
  })
})
