// Finds the certificates that the listeners of this node use, and stores new ones.
import { Effect } from "effect"
import { X509Certificate } from "node:crypto"
import { readFile } from "node:fs/promises"
import type { Upload } from "../../access/uploads/Upload.ts"
import { asMqttListener, enabledHttpListeners } from "../../config/httpListeners.ts"
import { caOf } from "../../listener/certificates/issueCertificate.ts"
import { decodePem } from "../../platform/decodeText.ts"
import { pemBlocks } from "../../platform/pem.ts"
import { InputError } from "../../std/InputError.ts"
import type { ManagedNode } from "../server/ManagedNode.ts"

/**
 * `ca` is undefined if no own CA has signed the certificate. `host` is one of its names. A listener reports a file that
 * cannot be read, so that one is left out here.
 */
export const certificatesInUse = ({ builtIn, currentSettings }: ManagedNode) =>
  Effect.forEach(
    [...currentSettings.listeners, ...enabledHttpListeners(currentSettings).map(asMqttListener)].filter((
      { enabled, type }
    ) => enabled && (type === "tls" || type === "wss")),
    (listener) =>
      Effect.tryPromise(() => readFile(listener.certificate)).pipe(
        Effect.flatMap((bytes) => Effect.fromResult(decodePem(bytes))),
        Effect.flatMap((text) =>
          Effect.try(() => {
            const { subjectAltName = "" } = new X509Certificate(pemBlocks(text, "CERTIFICATE")[0] ?? "")
            const host = /(?:DNS|IP Address):(\w[\w.-]*)(?:,|$)/.exec(subjectAltName)?.[1]
            const isHttp = !currentSettings.listeners.includes(listener)
            return [{ listener, isHttp, host, ca: caOf(builtIn.uploads.all(), text) }]
          })
        ),
        Effect.orElseSucceed(() => [])
      )
  ).pipe(Effect.map((all) => all.flat()))

/** Stores all of them, or none. Returns the reason for a refusal. */
export const storeUploads = ({ builtIn: { uploads } }: ManagedNode, all: ReadonlyArray<Upload>): string | undefined => {
  const added = all.filter(({ name }) => uploads.find(name) === undefined)
  for (const [index, upload] of added.entries()) {
    const stored = uploads.put(upload)
    if (!(stored instanceof InputError)) continue
    for (const { name } of added.slice(0, index)) uploads.remove(name)
    return stored.reason
  }
  return undefined
}
