// Finds the broker's own CAs that expire, and the issued client certificates that expire while they are in use.
import type { ClientCertificate } from "../../access/certificates/ClientCertificates.ts"
import { type OwnCa, ownCasIn } from "../../access/certificates/rotations.ts"
import { isCaName, type Upload } from "../../access/uploads/Upload.ts"
import { validityOf } from "../../base/platform/certificateChain.ts"
import { counted } from "../../base/std/text.ts"
import { clientCertificateExpiring, ownCaExpiring } from "../../broker/listener/alerts.ts"
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import type { Parts } from "../../manage/server/NodeParts.ts"
import type { Finding } from "../../metrics/Alerts.ts"
import { maxSubjects } from "../../metrics/AlertSlots.ts"

const dayMillis = 86_400_000
/** Each device needs new files, and some are hard to reach. */
const caDays = 365
const certificateDays = 30
/** A certificate that has not connected for this long has no device any more. */
const goneDays = 90

const nowOf = ({ scheduler: { clock } }: Parts<"scheduler">): number => clock.toSystemTime(clock.now())

const expiryText = (at: number, now: number): string =>
  at > now ? `It expires within ${counted(Math.ceil((at - now) / dayMillis), "day")}.` : "It has expired."

const read = new WeakMap<Upload, ReadonlyArray<Pick<OwnCa, "id" | "side"> & { readonly at: number }>>()

/** A distrusted CA has no upload with its key, so its alert ends. */
const ofCas: AlertCheck<Parts<"builtIn" | "scheduler">> = {
  kinds: [ownCaExpiring],
  *find(node) {
    const now = nowOf(node)
    for (const upload of node.builtIn.uploads.all().filter(({ name }) => isCaName(name))) {
      const cas = read.get(upload) ??
        ownCasIn(upload.text).map(({ id, side, x509 }) => ({ id, side, at: validityOf(x509).to }))
      read.set(upload, cas)
      for (const { at, id, side } of cas) {
        if (at - now > caDays * dayMillis) continue
        const message = `${expiryText(at, now)} Begin with: emqttd ctl certificates ca rotate ${side}`
        yield { kind: ownCaExpiring, subject: `${side} CA ${id}`, message }
      }
    }
  }
}

/** An expired certificate cannot connect any more. So its alert lasts until it is replaced or revoked. */
const ofClientCertificates: AlertCheck<Parts<"builtIn" | "listeners" | "scheduler">> = {
  kinds: [clientCertificateExpiring],
  *scan(node) {
    const { clientCertificates: records } = node.builtIn
    const now = nowOf(node)
    const isDue = (one: ClientCertificate) =>
      one.expires_at - now <= certificateDays * dayMillis && !records.isRevoked(one)
    const due: Array<ClientCertificate> = []
    let left = records.size
    for (const one of records.values()) {
      if (left-- === 0) break
      if (isDue(one)) due.push(one)
      yield 1
    }
    // A connection may have lasted for years.
    for (
      const { socket } of due.length === 0 ? [] : node.listeners.open.flatMap(({ connections }) => [...connections])
    ) {
      const one = socket.peerCertificate && records.recordOf(socket.peerCertificate)
      if (one !== undefined && isDue(one)) records.noteUse(one, now)
      yield 1
    }
    const found: Array<Finding> = []
    for (const one of due) {
      if (found.length === maxSubjects) break
      yield 1
      const { expires_at, issued_at, name, serial } = one
      const seenAt = records.uses.find(serial)?.last_at ?? (expires_at > now ? issued_at : -Infinity)
      if (Math.min(now, expires_at) - seenAt > goneDays * dayMillis || records.isReplaced(one)) continue
      const message = `${expiryText(expires_at, now)} Issue a new one. If its device is gone, run: ` +
        `emqttd ctl certificates revoke --serial ${serial}`
      found.push({ kind: clientCertificateExpiring, subject: `client certificate ${name}`, message })
    }
    return found
  }
}

export const ownCaChecks: ReadonlyArray<AlertCheck<Parts<"builtIn" | "listeners" | "scheduler">>> = [
  ofCas,
  ofClientCertificates
]
