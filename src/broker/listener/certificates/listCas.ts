// Finds the broker's own CAs among the uploads, each with its state. Pure.
import { createPrivateKey } from "node:crypto"
import {
  announcementOf,
  isSameCa,
  type OwnCa,
  ownCasIn,
  rotationsIn,
  stepFrom
} from "../../../access/certificates/rotations.ts"
import { caNames, trustedName, type Upload } from "../../../access/uploads/Upload.ts"
import { privateKeyIn } from "../../../base/platform/pem.ts"
import { ascending } from "../../../base/std/collections.ts"
import type { KeyType } from "../../../config/sections/acme.ts"

export interface ListedCa extends OwnCa {
  readonly keyType: KeyType
  /** Only an active CA signs. A CA whose key is lost is retired. */
  readonly state: "next" | "active" | "retired" | "distrusted"
  /** Both are undefined after a distrust, and after the restore of a backup without secrets. */
  readonly key: string | undefined
  readonly keyFile: string | undefined
}

/** Other CAs may need other kinds of signatures. */
const readWithKey = ({ name, text }: Upload) =>
  ownCasIn(text).slice(0, 1).flatMap((ca) => {
    const key = name.startsWith(`${caNames[ca.side]}-`) ? privateKeyIn(text) : undefined
    const secret = key === undefined ? undefined : createPrivateKey(key)
    const fits = secret && ["ec", "rsa"].includes(secret.asymmetricKeyType ?? "") && ca.x509.checkPrivateKey(secret)
    return fits ? [{ ...ca, key, keyFile: name }] : []
  })

/** An import issues thousands of certificates, and each one looks for its CA. */
const read = new WeakMap<Upload, ReturnType<typeof readWithKey>>()

const withKey = (upload: Upload) => {
  const found = read.get(upload) ?? readWithKey(upload)
  read.set(upload, found)
  return found
}

/** Both sides of a split may have made a CA. All nodes get the same order. */
export const listCas = (uploads: ReadonlyArray<Upload>): ReadonlyArray<ListedCa> => {
  const named = (...stems: ReadonlyArray<string>) =>
    uploads.filter(({ name }) => stems.some((stem) => name.startsWith(`${stem}-`)))
      .toSorted((one, other) => ascending(one.name, other.name))
  const rotations = rotationsIn(uploads)
  const withoutKey = [
    ...named(trustedName).flatMap(({ text }) => ownCasIn(text)),
    ...rotations.flatMap(({ from, to }) => [from, to])
  ].map((ca) => ({ ...ca, key: undefined, keyFile: undefined }))
  return [...named(caNames.server, caNames.client).flatMap(withKey), ...withoutKey]
    .filter((ca, index, all) => all.findIndex((one) => isSameCa(one, ca)) === index)
    .map((ca) => {
      const stage = stepFrom(rotations, ca)?.stage ?? "announced"
      const signing = announcementOf(rotations, ca) === undefined ? "active" : "next"
      const state = stage !== "announced" ? stage : ca.key === undefined ? "retired" : signing
      return { ...ca, state, keyType: ca.x509.publicKey.asymmetricKeyType === "rsa" ? "rsa" : "ecdsa" }
    })
}
