// Makes certificates for listeners, and shows the CA that signs them.
import { Clock, Effect } from "effect"
import { ownHosts, readHosts } from "../../listener/certificates/hostNames.ts"
import { findCa, issueCertificate } from "../../listener/certificates/issueCertificate.ts"
import { InputError } from "../../std/InputError.ts"
import { Invalid, refuse } from "../errors.ts"
import { commitChange, type Handlers, requireWritable } from "../server/Handlers.ts"
import type { CertificatesApi } from "./api.ts"

export const handlers: Handlers<typeof CertificatesApi> = (node) => {
  const { uploads } = node.builtIn
  return {
    show: () => Effect.succeed({ authority: findCa(uploads.all())?.certificate ?? null, hosts: ownHosts() }),
    create: Effect.fnUntraced(function* ({ payload }) {
      yield* requireWritable(node)
      const hosts = yield* Effect.mapError(
        Effect.fromResult(readHosts(payload.hosts)),
        (message) => new Invalid({ message: `hosts: ${message}` })
      )
      const now = yield* Clock.currentTimeMillis
      // Nothing waits between these steps, so two requests cannot make two CAs.
      const issued = issueCertificate(uploads.all(), hosts, now)
      for (const [index, upload] of issued.uploads.entries()) {
        const stored = uploads.put(upload)
        if (!(stored instanceof InputError)) continue
        for (const { name } of issued.uploads.slice(0, index)) uploads.remove(name)
        return yield* refuse(stored.reason)
      }
      yield* commitChange(node, "certificate made", { file: issued.files.certificate, hosts: hosts.join(" ") })
      return { ...issued.files, hosts, expires_at: issued.expiresAt, authority: issued.ca }
    })
  }
}
