import { onTestFinished } from "@effect/vitest"
import { Effect } from "effect"
import { execFileSync } from "node:child_process"
import { X509Certificate } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { defaultListener } from "../../../../src/config/Settings.ts"
import {
  certificateDue,
  certificateExpired,
  certificateExpiring,
  clientCertificateExpiring,
  ownCaExpiring,
  renewalFailing,
  tlsMisconfigured,
  tlsUnusable
} from "../../../../src/broker/listener/alerts.ts"
import {
  type CertifiedKey,
  makeCa,
  makeCertificate
} from "../../../../src/broker/listener/certificates/makeCertificate.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { opensslMissing } from "../../../support/certificates.ts"
import { freePort } from "../../../support/freePort.ts"
import { SmallPki } from "../../../support/SmallPki.ts"
import type { Cause } from "../Cause.ts"

const day = 86_400_000
const ca = makeCa(Date.now() - 1_000 * day)

const certificateThatEndsIn = (days: number) => {
  const now = Date.now()
  const lifetime = Date.parse(new X509Certificate(makeCertificate(ca, ["localhost"], now).certificate).validTo) - now
  return makeCertificate(ca, ["localhost"], now + days * day - lifetime)
}

const serving = (pair: () => CertifiedKey, message: RegExp): Cause["cause"] => async ({ start }) => {
  let write: (pair: CertifiedKey) => void = () => {}
  const { broker } = await start((settings) => {
    const files = { certificate: join(settings.node.dataDir, "tls.crt"), key: join(settings.node.dataDir, "tls.key") }
    write = ({ certificate, key }) => {
      writeFileSync(files.certificate, certificate)
      writeFileSync(files.key, key)
    }
    write(pair())
    return {
      ...settings,
      listeners: [{ ...defaultListener, name: "tls", type: "tls", address: "127.0.0.1", port: 0, ...files }]
    }
  })
  const end = () => {
    write(certificateThatEndsIn(100))
    return Effect.runPromise(broker.reload(broker.currentSettings))
  }
  return { subject: "listeners.tls.certificate", message, end }
}

const caThatEndsIn = (days: number) => {
  const subject = ["-subj", "/CN=emqttd client authority 0123abcd", "-days", `${days}`]
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"]
  return execFileSync("openssl", ["req", "-x509", ...key, ...subject], { encoding: "utf8", stdio: "pipe" })
}

const endingIn = (days: number, message: RegExp) => serving(() => certificateThatEndsIn(days), message)

const withStranger = (): CertifiedKey => {
  const { certificate, key } = certificateThatEndsIn(100)
  return { certificate: certificate + makeCa(Date.now()).certificate, key }
}

const forClients = (): CertifiedKey => {
  const pki = new SmallPki({ meter: { extension: "extendedKeyUsage=clientAuth" } })
  onTestFinished(() => pki.remove())
  return { certificate: pki.text("meter"), key: pki.text("meter.key") }
}

export const causes: ReadonlyArray<Cause> = [
  { kind: certificateDue, cause: endingIn(19.5, /tls.crt expires at /) },
  { kind: certificateExpiring, cause: endingIn(2.5, /tls.crt expires at /) },
  { kind: certificateExpired, cause: endingIn(-1, /tls.crt has expired at /) },
  { kind: tlsMisconfigured, cause: serving(withStranger, /is no CA of the first one/) },
  { kind: tlsUnusable, applies: opensslMissing === undefined, cause: serving(forClients, /lacks .* serverAuth/) },
  {
    kind: renewalFailing,
    cause: async ({ start }) => {
      const [directory, httpPort] = [`https://127.0.0.1:${await freePort()}/directory`, await freePort()]
      const { broker } = await start((settings) => ({
        ...settings,
        acme: {
          ...settings.acme,
          domains: ["a.test"],
          acceptTerms: true,
          directory,
          httpAddress: "127.0.0.1",
          httpPort
        }
      }))
      const { acme } = broker.currentSettings
      const end = () => Effect.runPromise(broker.reload({ ...broker.currentSettings, acme: { ...acme, domains: [] } }))
      return { subject: "acme", message: /^The order has failed|^The broker waits/, end }
    }
  },
  {
    kind: ownCaExpiring,
    cause: async ({ start }) => {
      const inner = await start()
      await adminCall(inner, "POST", "/api/v1/files", { name: "emqttd-client-authority", content: caThatEndsIn(300) })
      const end = () => adminCall(inner, "POST", "/api/v1/certificates/cas/rotate", { purpose: "client", leaked: true })
      return { subject: "client CA 0123abcd", message: /^It expires within 300 days.*ca rotate client/, end }
    }
  },
  {
    kind: clientCertificateExpiring,
    cause: async ({ start }) => {
      const inner = await start()
      const post = (path: string, body: object) => adminCall(inner, "POST", `/api/v1/certificates${path}`, body)
      await post("", { hosts: ["localhost"] })
      await post("/clients", { name: "meter", days: 3 })
      const end = () => post("/clients/revoke", { name: "meter" })
      return { subject: "client certificate meter", message: /^It expires within 3 days/, end }
    }
  }
]
