// An uploaded file with certificates, keys, revocation lists or a schema, and its form in the store. Pure. The name ends
// with a digest of the content, so a name means the same content on every node and for ever.
import { Result } from "effect"
import { createHash, createPrivateKey, createPublicKey, X509Certificate } from "node:crypto"
import { extname } from "node:path"
import { decodeKey } from "../../base/platform/decodePem.ts"
import { decodeText } from "../../base/platform/decodeText.ts"
import { signedFields } from "../../base/platform/der.ts"
import { derOf, hasPrivateKey } from "../../base/platform/pem.ts"
import { isUploadName, largestListBytes } from "../../config/guard/filesFolder.ts"
import type { RecordRow } from "../../store/Engine.ts"
import { mergeByKey, type RecordKind } from "../../store/RecordKind.ts"
import { stageOf } from "../certificates/rotations.ts"

export interface Upload {
  /** Such as "server-3fa9c2d107be.pem". Stored settings name the file by it. */
  readonly name: string
  /** PEM blocks and nothing else, or the text of a schema. */
  readonly text: string
}

/** Only an upload of CRLs may be larger. */
export const largestUploadBytes = 128 * 1024

export const hasOnlyLists = (text: string): boolean =>
  text.includes("-----BEGIN X509 CRL-") && !/-----BEGIN (?!X509 CRL-)/.test(text)

export const uploadParts = ["certificate", "private_key", "public_key", "revocation_list"] as const
export type UploadPart = (typeof uploadParts)[number]

const partsByLabel: ReadonlyMap<string, UploadPart> = new Map([
  ["CERTIFICATE", "certificate"],
  ["PRIVATE KEY", "private_key"],
  ["RSA PRIVATE KEY", "private_key"],
  ["EC PRIVATE KEY", "private_key"],
  ["PUBLIC KEY", "public_key"],
  ["RSA PUBLIC KEY", "public_key"],
  ["X509 CRL", "revocation_list"]
])

/** Each throws if the block is damaged. A listener checks the revocation lists against its CAs. */
const readers: { readonly [Part in UploadPart]: (block: string) => unknown } = {
  certificate: (block) => new X509Certificate(block),
  private_key: createPrivateKey,
  public_key: createPublicKey,
  revocation_list: (block) => {
    if (signedFields(derOf(block)).length < 3) throw new RangeError("no CRL")
  }
}

interface Block {
  readonly part: UploadPart
  readonly text: string
}

/** Leaves out comments and other blocks, such as EC PARAMETERS. */
export const blocksOf = (text: string): ReadonlyArray<Block> =>
  [...text.matchAll(/-----BEGIN ([A-Z0-9 ]{1,30})-----[\s\w+/=]+-----END \1-----/g)].flatMap(([block, label = ""]) => {
    const part = partsByLabel.get(label)
    return part === undefined ? [] : [{ part, text: `${block}\n` }]
  })

const digestOf = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 12)

/** "My Server.crt" becomes "My-Server". */
const stemOf = (fileName: string): string =>
  fileName.slice(-255).replace(/^.*[/\\]/s, "").replace(
    /(?:-[0-9a-f]{12})?\.(?:pem|crt|cer|der|p7b|p12|pfx|proto|json)$/i,
    ""
  )
    .replace(/[^A-Za-z0-9]+/g, "-").slice(0, 64).replace(/^-|-$/g, "") || "upload"

const tooLarge = "the file is larger than 128 KiB. Only CRLs may be, up to 7.75 MiB as PEM. " +
  "For more, name a file of the broker's machine in the settings file"

/** Returns the upload, or says why the file is none. No error quotes the file. */
export const readUpload = (fileName: string, bytes: Uint8Array): Result.Result<Upload, string> =>
  Result.flatMap(
    Result.mapError(decodeKey(bytes), ({ message }) => `the file is ${message}`),
    (given) => uploadOfPem(fileName, given)
  )

export const uploadOfPem = (fileName: string, given: string): Result.Result<Upload, string> =>
  Result.gen(function* () {
    if (given.length > (hasOnlyLists(given) ? largestListBytes : largestUploadBytes)) {
      return yield* Result.fail(tooLarge)
    }
    const blocks = blocksOf(given)
    if (blocks.length === 0) return yield* Result.fail("the file has no certificate, key or revocation list")
    const begun = [...given.matchAll(/-----BEGIN ([A-Z0-9 ]{1,30})-----/g)]
      .filter(([, label = ""]) => partsByLabel.has(label))
    if (begun.length > blocks.length) return yield* Result.fail("a PEM block of the file is cut or damaged")
    for (const [index, { part, text }] of blocks.entries()) {
      const damaged = `PEM block ${index + 1} is not a valid ${part.replace("_", " ")}`
      yield* Result.try({ try: () => readers[part](text), catch: () => damaged })
    }
    const text = blocks.map((block) => block.text).join("")
    return { name: `${stemOf(fileName)}-${digestOf(text)}.pem`, text }
  })

/** The declaration that uses a schema checks its syntax. */
export const uploadOfSchema = (fileName: string, bytes: Uint8Array): Result.Result<Upload, string> =>
  Result.gen(function* () {
    const text = yield* Result.mapError(decodeText(bytes), ({ line, message }) => `line ${line}: ${message}`)
    if (text.length > largestUploadBytes) return yield* Result.fail("the schema is larger than 128 KiB")
    // Other parts take each upload with PEM blocks for a certificate or a key.
    if (text.includes("-----BEGIN ")) return yield* Result.fail("the file has a PEM block, so it is no schema")
    return {
      name: `${stemOf(fileName)}-${digestOf(text)}${fileName.slice(fileName.lastIndexOf(".")).toLowerCase()}`,
      text
    }
  })

export const uploadRecord = ({ name, text }: Upload): RecordRow => ({
  kind: uploadKind.name,
  key: name,
  value: Buffer.from(text)
})

/** Returns undefined if the name does not fit the content. */
export const uploadOf = (name: string, value: Uint8Array): Upload | undefined => {
  const text = Buffer.from(value).toString()
  return isUploadName(name) && name.endsWith(`-${digestOf(text)}${extname(name)}`) ? { name, text } : undefined
}

/** The names of the uploads that have a CA of this broker begin with these. */
export const caNames = { server: "emqttd-authority", client: "emqttd-client-authority" } as const

/** This upload has the certificates of the CAs for clients, without their keys. Listeners name it in `ca`. */
export const trustedName = "emqttd-client-ca"

export const isCaName = (name: string): boolean => Object.values(caNames).some((stem) => name.startsWith(`${stem}-`))

/** The name of an ACME account key has this prefix, and then 12 digits that identify the ACME directory. */
export const accountPrefix = "emqttd-acme-account-"

export const isAccountName = (name: string): boolean => name.startsWith(accountPrefix)

/** The name under which a joining node brings its account key. `acmeAccount` prefers each key that was there before. */
const joinedAccountName = (name: string, time: number): string =>
  `${name.slice(0, accountPrefix.length + 12)}.joined${time}${name.slice(name.lastIndexOf("-"))}`

export const uploadKind = {
  name: "upload",
  title: "uploads",
  codec: { decode: uploadOf, encode: ({ text }) => Buffer.from(text) },
  limit: () => 500,
  share: { by: "operator" },
  join: {
    ...mergeByKey,
    // With a second CA, the cluster might sign its next certificate with one that its clients do not trust.
    // The key of an external account works only once, so the cluster keeps its ACME account, or else needs this one.
    // A distrust always stays, because the settings file of the node may still name that CA.
    kept: (rows, merge) =>
      merge === undefined
        ? rows.filter(({ key }) => stageOf(key) === "distrusted")
        : rows.filter(({ key }) => !isCaName(key)).map((row) =>
          isAccountName(row.key) ? { ...row, key: joinedAccountName(row.key, merge.time) } : row
        )
  },
  deletion: "permanent",
  damage: "lock",
  backup: { withoutSecrets: (upload) => hasPrivateKey(upload.text) ? null : upload }
} satisfies RecordKind<Upload>
