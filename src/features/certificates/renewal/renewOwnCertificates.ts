// Renews the certificates of listeners that the broker's own CA has issued. A successor has the same public key, which
// devices may have pinned, and the same hosts. The settings keep naming the first certificate.
// After the switch to a new CA, that one signs the successor.
// Several nodes may renew one at the same time. All of them then select the same successor.
import { Effect, Result } from "effect"
import { dueIssuer, isSignedBy, rotationsIn } from "../../../access/certificates/rotations.ts"
import { readUpload } from "../../../access/uploads/Upload.ts"
import { InputError } from "../../../base/std/InputError.ts"
import { configuredCertificates } from "../../../broker/listener/certificateFiles.ts"
import { caOf } from "../../../broker/listener/certificates/issueCertificate.ts"
import { renewCertificate } from "../../../broker/listener/certificates/makeCertificate.ts"
import {
  issuedAs,
  issuedOf,
  needsSuccessor,
  renewedCertificate,
  renewedStem
} from "../../../broker/listener/renewedCertificates.ts"
import { notWritableBecause } from "../../../manage/server/Handlers.ts"
import type { RenewalFailure, RenewingNode } from "./RenewalStatus.ts"

/** Returns the certificates that are due and could not be renewed. */
export const renewOwnCertificates = Effect.fnUntraced(function* (node: RenewingNode, now: number) {
  const { builtIn: { uploads }, log } = node
  const renew = (file: string, text: string): string | undefined => {
    const inUse = renewedCertificate(uploads.all(), text, now) ?? issuedOf({ name: file, text })
    if (inUse === undefined) return undefined
    const due = dueIssuer(rotationsIn(uploads.all()), text)
    if (!needsSuccessor(inUse, now) && (due === undefined || isSignedBy(due, inUse.text))) return undefined
    // A CA has signed its own certificate.
    const ca = caOf(uploads.all(), due?.certificate ?? text)
    if (ca === undefined) return due && `this node has no key of the CA ${due.id}. Create a new certificate`
    const { at = 0, from = 0 } = issuedOf({ name: "", text: ca.certificate }) ?? {}
    if (now < from || now > at) {
      const [first, last] = [from, at].map((time) => new Date(time).toISOString().slice(0, 10))
      return `its CA is only valid from ${first} to ${last}. Check the system clock, or replace the CA`
    }
    const refusal = notWritableBecause(node)
    if (refusal !== undefined) return refusal
    const former = issuedAs(renewedStem(text), uploads.all())
    const upload = Result.getOrThrow(readUpload(renewedStem(text), Buffer.from(renewCertificate(ca, text, now))))
    const stored = uploads.put(upload)
    if (stored instanceof InputError) return stored.reason
    // The one in use stays, in case the clock is ahead.
    for (const { name } of former) if (name !== inUse.name) uploads.remove(name)
    log.always("info", "certificate renewed", { certificate: file, file: upload.name })
    return undefined
  }
  return (yield* configuredCertificates(node.currentSettings)).flatMap(({ file, text }): Array<RenewalFailure> => {
    const reason = renew(file, text)
    return reason === undefined ? [] : [{ file, reason }]
  })
})
