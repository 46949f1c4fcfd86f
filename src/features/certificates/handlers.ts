// Makes certificates for listeners, and shows the CAs that have signed those in use.
import { Clock, Effect } from "effect"
import { rotationsIn, withRotations } from "../../access/certificates/rotations.ts"
import { isCaName, trustedName } from "../../access/uploads/Upload.ts"
import { hostWarnings, ownHosts, readHosts } from "../../broker/listener/certificates/hostNames.ts"
import {
  expiredCaError,
  findCa,
  issueCertificate,
  newKeys
} from "../../broker/listener/certificates/issueCertificate.ts"
import { Invalid, refuse } from "../../manage/errors.ts"
import { commitChange, type Handlers, requireWritable } from "../../manage/server/Handlers.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import { bundleOf, type CertificatesApi } from "./api.ts"
import { caHandlers } from "./caHandlers.ts"
import { clientHandlers } from "./clientHandlers.ts"
import { certificatesInUse, storeUploads } from "./inUse.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "delayed"
  | "journal"
  | "leaks"
  | "listeners"
  | "log"
  | "removals"
  | "scheduler"
  | "sessions"
>

const casInUse = Effect.fnUntraced(function* (node: Parts<"builtIn" | "currentSettings">) {
  const all = yield* certificatesInUse(node)
  const used = all.flatMap(({ ca, listener }) =>
    ca === undefined ? [] : [{ listener: listener.name, ca, type: ca.keyType }]
  )
  // A device that needs RSA must not lose it with the next certificate.
  return { all, used, usualType: used.some(({ type }) => type === "rsa") ? "rsa" : "ecdsa" } as const
})

export const handlers: Handlers<typeof CertificatesApi, Needs> = (node) => {
  const { uploads } = node.builtIn
  return {
    ...clientHandlers(node),
    ...caHandlers(node),
    show: Effect.fnUntraced(function* () {
      const { all, used, usualType } = yield* casInUse(node)
      // A device that is set up during a rotation needs the next CA too.
      const withNext = (ca: { readonly certificate: string }) =>
        withRotations(rotationsIn(uploads.all()), ca.certificate)
      const listeners = used.map(({ ca, listener }) => ({ name: listener, authority: withNext(ca) }))
      const acme_listeners = all.filter(({ isFromAcme }) => isFromAcme)
        .map(({ host = "", listener }) => ({ name: listener.name, host }))
      // Clients that trust only an own CA would refuse the certificate from ACME.
      const next = acme_listeners.length > 0
        ? undefined
        : findCa(uploads.all(), "ecdsa") ?? findCa(uploads.all(), "rsa")
      const authority = bundleOf(listeners) ?? (next === undefined ? null : withNext(next))
      // Each of these files has the CAs of all earlier ones.
      const client_ca_file = uploads.all().filter(({ name }) => name.startsWith(`${trustedName}-`))
        .toSorted((one, other) => other.text.length - one.text.length)[0]?.name
      return {
        authority,
        listeners,
        acme_listeners,
        ...client_ca_file && { client_ca_file },
        key_type: usualType,
        hosts: ownHosts()
      }
    }),
    create: Effect.fnUntraced(function* ({ payload }) {
      yield* requireWritable(node)
      const hosts = yield* Effect.mapError(
        Effect.fromResult(readHosts(payload.hosts)),
        (message) => new Invalid({ message: `hosts: ${message}` })
      )
      const { used, usualType } = yield* casInUse(node)
      const key_type = payload.key_type ?? usualType
      const keys = yield* newKeys(key_type)
      const now = yield* Clock.currentTimeMillis
      // After a split there may be two CAs. Clients trust the one in use.
      const trusted = used.find(({ ca, type }) => type === key_type && ca.state === "active")?.ca.certificate
      // Nothing waits between these steps, so two requests cannot make two CAs.
      const stored = uploads.all().filter(({ name, text }) =>
        trusted === undefined || !isCaName(name) || text.includes(trusted)
      )
      const expired = expiredCaError(findCa(stored, key_type), now)
      if (expired !== undefined) return yield* refuse(expired)
      const issued = issueCertificate(stored, hosts, now, keys)
      const error = storeUploads(node, issued.uploads)
      if (error !== undefined) return yield* refuse(error)
      yield* commitChange(node, "certificate made", {
        file: issued.files.certificate,
        hosts: hosts.join(" "),
        key_type
      })
      const hasOtherCa = used.length > 0 && used.every(({ ca }) => ca.certificate !== issued.ca)
      const warnings = [...hostWarnings(hosts), ...hasOtherCa ? [otherCaWarning] : []]
      return { ...issued.files, hosts, key_type, warnings, expires_at: issued.expiresAt, authority: issued.ca }
    })
  }
}

const otherCaWarning = "Its CA is not the one in use. The clients of a listener that takes it need the new CA."
