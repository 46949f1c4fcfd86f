// Each runtime takes the options for TLS in its own way, and ignores those of the others.
import { once } from "node:events"
import type { AddressInfo } from "node:net"
import { createServer, type Server } from "node:tls"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { fetchTrusting, type Trusting } from "../../../src/base/platform/outbound/fetchTrusting.ts"
import { runtimeName } from "../../../src/base/platform/runtimeName.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"

describe.skipIf(opensslMissing !== undefined)(`fetchTrusting on ${runtimeName}`, () => {
  const pem = (name: string) => certificates().text(name)
  let server: Server
  beforeAll(async () => {
    const tls = { cert: pem("server.crt"), key: pem("server.key"), ca: pem("ca.crt") }
    server = createServer({ ...tls, requestCert: true, rejectUnauthorized: false }, (socket) => {
      const body = socket.getPeerCertificate()?.raw === undefined ? "anonymous" : "known"
      const head = `HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: ${body.length}\r\n\r\n`
      // A client that rejects the server may reset the connection.
      socket.on("error", () => socket.destroy()).once("data", () => socket.end(head + body))
    })
    await once(server.listen(0, "127.0.0.1"), "listening")
  })
  afterAll(() => void server.close())

  const ask = async ({ close, fetch, optionsFor }: Trusting): Promise<string> => {
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/`
    try {
      return await (await fetch(url, optionsFor(url, true))).text()
    } finally {
      close()
    }
  }

  it("trusts the CA that it is given, and only then", async () => {
    expect(await ask(fetchTrusting({ dialLimits: undefined, ca: pem("ca.crt") }))).toBe("anonymous")
    await expect(ask(fetchTrusting({ dialLimits: undefined }))).rejects.toThrow()
  })

  it("shows its own certificate", async () => {
    const own = { cert: pem("client.crt"), key: pem("client.key") }
    expect(await ask(fetchTrusting({ dialLimits: undefined, ca: pem("ca.crt"), own }))).toBe("known")
  })
})
