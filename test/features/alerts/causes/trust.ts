import { Effect } from "effect"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { connect } from "node:tls"
import { onTestFinished } from "vitest"
import { clientsDistrusted, clientsRevoked, stolenMessagesDropped } from "../../../../src/access/alerts.ts"
import { defaultListener } from "../../../../src/config/Settings.ts"
import { TestClient } from "../../../support/TestClient.ts"
import { certify, crlOf } from "../../../support/TestPki.ts"
import { socketWire } from "../../../support/Wire.ts"
import type { Cause } from "../Cause.ts"

const ca = certify("CA")
const [server, pump] = [certify("server", { by: ca }), certify("pump", { by: ca })]

/** Replaces a file of the listener while the pump is connected. */
const replacing = (file: "ca" | "crl", text: string, message: RegExp): Cause["cause"] => async ({ start }) => {
  let write = (name: string, _text: string) => name
  const { broker } = await start((settings) => {
    write = (name, content) => {
      writeFileSync(join(settings.node.dataDir, name), content)
      return join(settings.node.dataDir, name)
    }
    const pair = { certificate: write("certificate", server.cert), key: write("key", server.key) }
    const trust = { ca: write("ca", ca.cert), crl: write("crl", crlOf(ca)), clientCertificate: "required" } as const
    const tls = { name: "tls", type: "tls", address: "127.0.0.1", port: 0 } as const
    return { ...settings, listeners: [{ ...defaultListener, ...tls, ...pair, ...trust }] }
  })
  const address = { host: "127.0.0.1", port: broker.addresses[0]?.port ?? 0, servername: "localhost" }
  const socket = connect({ ...address, ca: ca.cert, cert: pump.cert, key: pump.key })
  onTestFinished(() => void socket.destroy())
  await new Promise((resolve, reject) => socket.once("secureConnect", resolve).once("error", reject))
  const client = await (await TestClient.over((events) => socketWire(socket, events), 5)).connect({ clientId: "pump" })
  await client.publish("$delayed/90000/valve", "open", { qos: 1 })
  write(file, text)
  await Effect.runPromise(broker.listeners.reloadCertificates)
  return { subject: "tls", message, count: 1 }
}

export const causes: ReadonlyArray<Cause> = [
  { kind: clientsDistrusted, cause: replacing("ca", certify("other CA").cert, /does not trust the CA/) },
  { kind: clientsRevoked, cause: replacing("crl", crlOf(ca, [pump]), /the client certificate was revoked/) },
  {
    kind: stolenMessagesDropped,
    cause: async (scene) => ({
      ...await replacing("crl", crlOf(ca, [pump]), /revoked or has leaked/)(scene),
      subject: undefined
    })
  }
]
