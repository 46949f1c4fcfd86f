// Finds the uploaded CRLs that a new one replaces. A CA may publish one each day, and uploads are limited. Pure.
import { type Element, extensionOf, signedFields } from "../../base/platform/der.ts"
import { derOf, pemBlocks } from "../../base/platform/pem.ts"
import { hasOnlyLists, type Upload } from "./Upload.ts"

const [sequence, utcTime, generalizedTime] = [0x30, 0x17, 0x18]

/** Two CAs may share a name, and one CA may split its CRL. */
const scopeExtensions = ["authorityKeyIdentifier", "issuingDistributionPoint"] as const

/** `scope` is equal for the successive editions of a CRL. `issued` sorts by time. */
const editionOf = (block: string): { readonly scope: string; readonly issued: string } => {
  const der = derOf(block)
  const hex = ({ end, start }: Element) => der.toString("hex", start, end)
  const fields = signedFields(der)
  const issuer = fields.filter(({ tag }) => tag === sequence).slice(1, 2).map(hex)
  const thisUpdate = fields.find(({ tag }) => tag === utcTime || tag === generalizedTime)
  const time = der.toString("latin1", thisUpdate?.content ?? 0, thisUpdate?.end ?? 0)
  const scope = scopeExtensions.flatMap((name) => extensionOf(der, name) ?? []).map(hex)
  const isDelta = extensionOf(der, "deltaCrlIndicator") !== undefined
  return { scope: [...issuer, ...scope, isDelta].join(), issued: thisUpdate?.tag === utcTime ? `20${time}` : time }
}

const editionsOf = ({ text }: Upload) => pemBlocks(text, "X509 CRL").map(editionOf)

/** The uploads that have only CRLs, each with a later edition in `newer`. */
export const supersededBy = (newer: Upload, uploads: ReadonlyArray<Upload>): ReadonlyArray<Upload> => {
  const latest = editionsOf(newer)
  return latest.length === 0 ? [] : uploads.filter((upload) =>
    hasOnlyLists(upload.text) &&
    editionsOf(upload).every((old) => latest.some(({ issued, scope }) => scope === old.scope && issued > old.issued))
  )
}
