// Finds the certificates that the listeners of this node use, and stores new ones.
import { Effect } from "effect"
import { X509Certificate } from "node:crypto"
import { readFile } from "node:fs/promises"
import type { Upload } from "../../access/uploads/Upload.ts"
import { decodePem } from "../../base/platform/decodePem.ts"
import { pemBlocks } from "../../base/platform/pem.ts"
import { InputError } from "../../base/std/InputError.ts"
import { caOf } from "../../broker/listener/certificates/issueCertificate.ts"
import { renewedCertificate } from "../../broker/listener/renewedCertificates.ts"
import { asMqttListener, enabledHttpListeners } from "../../config/httpListeners.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import { domainsOf, usesAcme } from "../../config/sections/acme.ts"
import type { ListenerSettings } from "../../config/Settings.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"

interface InUse {
  readonly listener: ListenerSettings
  readonly isHttp: boolean
  readonly isFromAcme: boolean
  /** One of the names in the certificate. */
  readonly host: string | undefined
  /** Undefined if no own CA has signed the certificate. */
  readonly ca: ReturnType<typeof caOf>
}

/** A listener reports a file that cannot be read, so that one is left out here. */
export const certificatesInUse = ({ builtIn, currentSettings }: Parts<"builtIn" | "currentSettings">) =>
  Effect.forEach(
    [...currentSettings.listeners, ...enabledHttpListeners(currentSettings).map(asMqttListener)].filter((
      { enabled, type }
    ) => enabled && isTlsType(type)),
    (listener) => {
      const isHttp = !currentSettings.listeners.includes(listener)
      if (usesAcme(listener, currentSettings.acme)) {
        const domains = domainsOf(currentSettings.acme)
        const host = domains.find((one) => !one.startsWith("*")) ?? domains[0]?.replace("*", "HOST")
        return Effect.succeed<ReadonlyArray<InUse>>([{ listener, isHttp, host, ca: undefined, isFromAcme: true }])
      }
      return Effect.tryPromise(() => readFile(listener.certificate)).pipe(
        Effect.flatMap((bytes) => Effect.fromResult(decodePem(bytes))),
        Effect.flatMap((text) =>
          Effect.try(() => {
            const { subjectAltName = "" } = new X509Certificate(pemBlocks(text, "CERTIFICATE")[0] ?? "")
            const host = /(?:DNS|IP Address):(\w[\w.-]*)(?:,|$)/.exec(subjectAltName)?.[1]
            const uploads = builtIn.uploads.all()
            const ca = caOf(uploads, renewedCertificate(uploads, text, Date.now())?.text ?? text)
            return [{ listener, isHttp, host, ca, isFromAcme: false }]
          })
        ),
        Effect.orElseSucceed((): ReadonlyArray<InUse> => [])
      )
    }
  ).pipe(Effect.map((all) => all.flat()))

/** Stores all of them, or none. Returns the reason for a refusal. */
export const storeUploads = (
  { builtIn: { uploads } }: Parts<"builtIn">,
  all: ReadonlyArray<Upload>
): string | undefined => {
  const added = all.filter(({ name }) => uploads.find(name) === undefined)
  for (const [index, upload] of added.entries()) {
    const stored = uploads.put(upload)
    if (!(stored instanceof InputError)) continue
    for (const { name } of added.slice(0, index)) uploads.remove(name)
    return stored.reason
  }
  return undefined
}
