// A listener takes the intermediate of its certificate from `ca`, as with certbot's cert.pem and chain.pem.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import { X509Certificate } from "node:crypto"
import { connect } from "node:tls"
import { readCertificates } from "../../../src/broker/listener/certificateFiles.ts"
import { pemBlocks } from "../../../src/base/platform/pem.ts"
import { Certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"

const issue = `
openssl req -new -key other.key -subj "/CN=$1" -addext basicConstraints=critical,CA:true |
  openssl x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -out chain.pem
openssl req -new -key server.key -subj /CN=localhost -addext subjectAltName=DNS:localhost |
  openssl x509 -req -CA chain.pem -CAkey other.key -copy_extensions copy -out cert.pem
openssl x509 -in cert.pem -outform der -out cert.der
openssl pkey -in server.key -outform der -out key.der
openssl pkcs12 -export -in cert.pem -inkey server.key -certfile chain.pem -passout pass: -out all.pfx
mkdir -p hashed; cp chain.pem ca.crt hashed; openssl rehash hashed; cp stranger.crt hashed`

it.skipIf(opensslMissing).for([
  { certificate: "cert.pem", key: "server.key", ca: "chain.pem" },
  { certificate: "cert.der", key: "key.der", ca: "hashed" },
  { certificate: "all.pfx", key: "all.pfx" }
])(
  "a client that knows only the root accepts $certificate, also after a renewal",
  async (names, test) => {
    const files = new Certificates()
    const renew = (name: string) => execFileSync("sh", ["-ec", issue, "sh", name], { cwd: files.folder, stdio: "pipe" })
    renew("R1")
    const paths = Object.entries(names).map(([key, name]) => `${key} = ${JSON.stringify(files.file(name))}`)
    const toml = ["[listeners.tls]", `address = "127.0.0.1"`, "port = 0", ...paths].join("\n")
    const inner = await startInnerBroker(fromToml(toml, { "http.enabled": "false" }))
    test.onTestFinished(() => inner.stop())
    const { addresses, currentSettings } = inner.broker
    const port = addresses.find(({ name }) => name === "tls")?.port ?? 0
    const verifiedIssuer = () =>
      new Promise<string>((resolve) => {
        const socket = connect({ host: "127.0.0.1", port, servername: "localhost", ca: files.text("ca.crt") })
        socket.on("error", ({ message }) => resolve(message)).on("secureConnect", () => {
          resolve(new X509Certificate(socket.getPeerCertificate().raw).issuer)
          socket.destroy()
        })
      })
    assert.strictEqual(await verifiedIssuer(), "CN=R1")

    const listener = currentSettings.listeners.find(({ name }) => name === "tls")
    const { ca = "", certificate } = await Effect.runPromise(readCertificates(listener, currentSettings))
    assert.lengthOf(pemBlocks(certificate, "CERTIFICATE"), 2)
    assert.notInclude(ca, files.text("stranger.crt"))

    // The broker looks at the files only every few seconds, so one set-up stands for all.
    if (names.ca !== "chain.pem") return
    renew("R2")
    await eventually("the renewed chain", async () => await verifiedIssuer() === "CN=R2")
  }
)
