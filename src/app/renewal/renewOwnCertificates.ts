// Renews the certificates of listeners that the broker's own CA has issued. A successor has the same public key, which
// devices may have pinned, and the same hosts. The settings keep naming the first certificate.
// Several nodes may renew one at the same time. All of them then select the same successor.
import { Effect, Result } from "effect"
import { readUpload } from "../../access/uploads/Upload.ts"
import { configuredCertificates } from "../../listener/certificateFiles.ts"
import { caOf } from "../../listener/certificates/issueCertificate.ts"
import { renewCertificate } from "../../listener/certificates/makeCertificate.ts"
import { issuedAs, issuedOf, renewalTime, renewedCertificate, renewedStem } from "../../listener/renewedCertificates.ts"
import { notWritableBecause } from "../../manage/server/Handlers.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"
import { InputError } from "../../std/InputError.ts"

export const renewOwnCertificates = Effect.fnUntraced(function* (node: ManagedNode, now: number) {
  const { builtIn: { uploads }, services: { log } } = node
  if (notWritableBecause(node) !== undefined) return
  for (const { file, text } of yield* configuredCertificates(node.currentSettings)) {
    const inUse = renewedCertificate(uploads.all(), text, now) ?? issuedOf({ name: file, text })
    const ca = inUse !== undefined && renewalTime(inUse) <= now ? caOf(uploads.all(), text) : undefined
    // After the end of the CA a successor is of no use. The clock is probably wrong.
    if (ca === undefined || (issuedOf({ name: "", text: ca.certificate })?.at ?? 0) < now) continue
    const former = issuedAs(renewedStem(text), uploads.all())
    const upload = Result.getOrThrow(readUpload(renewedStem(text), Buffer.from(renewCertificate(ca, text, now))))
    const stored = uploads.put(upload)
    if (stored instanceof InputError) {
      log.error("certificate not renewed", { certificate: file, reason: stored.reason })
      continue
    }
    // The one in use stays, in case the clock is ahead.
    for (const { name } of former) if (name !== inUse?.name) uploads.remove(name)
    log.always("info", "certificate renewed", { certificate: file, file: upload.name })
  }
})
