// Lists, stores, shows and deletes uploaded files.
import { Effect, Result } from "effect"
import { createHash, createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from "node:crypto"
import { rotationsIn } from "../../access/certificates/rotations.ts"
import { supersededBy } from "../../access/uploads/supersededLists.ts"
import { blocksOf, type Upload, uploadOfPem, uploadOfSchema } from "../../access/uploads/Upload.ts"
import { isLarge } from "../../access/uploads/Uploads.ts"
import { decodeKey } from "../../base/platform/decodePem.ts"
import { describeCertificate } from "../../base/platform/outbound/dialTls.ts"
import { hasPrivateKey } from "../../base/platform/pem.ts"
import { naturally } from "../../base/std/collections.ts"
import { InputError } from "../../base/std/InputError.ts"
import { acmeAccount, renewedCertificate, servedCertificate } from "../../broker/listener/renewedCertificates.ts"
import { isSchemaName } from "../../config/guard/filesFolder.ts"
import { textsOf } from "../../config/guard/tablesOf.ts"
import { settingAt } from "../../config/stored/keys.ts"
import { requireVersion } from "../cluster/requireVersion.ts"
import { Invalid, refuse, Refused } from "../errors.ts"
import { commitChange, type Handlers, logChange, orNotFound, requireWritable } from "../server/Handlers.ts"
import { type NodeParts, type Parts, runInSlices } from "../server/NodeParts.ts"
import type { FilesApi, ListedFile } from "./api.ts"

const orInvalid = (upload: Result.Result<Upload, string>) =>
  Effect.mapError(Effect.fromResult(upload), (message) => new Invalid({ message: `content: ${message}` }))

const readPem = Effect.fnUntraced(function* (name: string, bytes: Buffer, passphrase: string | undefined) {
  const pem = decodeKey(bytes, passphrase)
  if (Result.isFailure(pem)) {
    const message = `content: the file is ${pem.failure.message}`
    return yield* pem.failure.isLocked ? new Refused({ message, code: "needs_passphrase" }) : new Invalid({ message })
  }
  // Each step takes some tens of milliseconds for the largest CRL, so clients are served between them.
  yield* Effect.yieldNow
  return yield* orInvalid(uploadOfPem(name, pem.success))
})

export const handlers: Handlers<typeof FilesApi, NodeParts> = (node) => {
  const { uploads } = node.builtIn
  const find = (name: string) => orNotFound(uploads.find(name), `there is no upload ${name}`)
  return {
    list: () =>
      runInSlices(node, function* () {
        const usersOf = usersIn(node)
        const files: Array<ListedFile> = []
        for (const upload of uploads.all().toSorted((one, other) => naturally(one.name, other.name))) {
          files.push(listedFile(upload, usersOf(upload.name)))
          yield upload.text.length
        }
        return { files }
      }),
    add: Effect.fnUntraced(function* ({ payload: { content, encoding, name, passphrase } }) {
      yield* requireWritable(node)
      const bytes = Buffer.from(content, encoding === "base64" ? "base64" : "utf8")
      if (isSchemaName(name)) yield* requireVersion(node, "an uploaded schema")
      const upload = yield* isSchemaName(name)
        ? orInvalid(uploadOfSchema(name, bytes))
        : readPem(name, bytes, passphrase)
      yield* Effect.yieldNow
      const usersOf = usersIn(node)
      for (const old of supersededBy(upload, uploads.all().filter(({ name }) => usersOf(name).length === 0))) {
        uploads.remove(old.name)
        yield* logChange(node, "uploaded file deleted", { file: old.name, superseded_by: upload.name })
      }
      const stored = uploads.put(upload)
      if (stored instanceof InputError) return yield* refuse(stored.reason)
      yield* commitChange(node, "file uploaded", { file: upload.name }, stored.batch)
      return listedFile(upload, usersOf(upload.name))
    }),
    show: Effect.fnUntraced(function* ({ params: { name } }) {
      const { text } = yield* find(name)
      if (!hasPrivateKey(text)) return { name, content: text }
      return yield* refuse(`${name} has a private key, so nobody can read it`)
    }),
    remove: Effect.fnUntraced(function* ({ params: { name } }) {
      yield* requireWritable(node)
      yield* find(name)
      for (const { management } of node.features) {
        const reason = yield* management?.whyFileStays?.(node, name) ?? Effect.undefined
        if (reason !== undefined) return yield* refuse(reason)
      }
      const users = usersIn(node)(name)
      if (users.length > 0) return yield* refuse(`${name} is in use: ${users.join(", ")}`)
      const removed = uploads.remove(name)
      yield* commitChange(node, "uploaded file deleted", { file: name }, removed?.batch)
    })
  }
}

/** A stored key counts even if this node does not apply it now. Other nodes may, and nobody could get a key back. */
const usersIn = ({ builtIn, currentSettings, nodeSettings }: Parts<"builtIn" | "currentSettings" | "nodeSettings">) => {
  const inForce = [...builtIn.uploads.namedIn(currentSettings)]
  const [all, { acme }] = [builtIn.uploads.all(), currentSettings]
  const served = servedCertificate(all, currentSettings, Date.now())
  for (const upload of acme.domains.length === 0 ? [] : [served, acmeAccount(all, acme)]) {
    if (upload !== undefined) inForce.push({ key: "acme.domains", name: upload.name })
  }
  for (const { key, name } of inForce.slice()) {
    const successor = renewedCertificate(all, builtIn.uploads.find(name)?.text ?? "", Date.now())
    if (successor !== undefined) inForce.push({ key, name: successor.name })
  }
  for (const { from, name } of rotationsIn(all)) inForce.push({ key: `the rotation of the CA ${from.id}`, name })
  const stored = [...nodeSettings.revisions.latest.values].filter(([key]) =>
    ["pem", "schema", "dial"].includes(settingAt(nodeSettings.revisions.catalog, key)?.codec.use?.kind ?? "")
  )
  return (file: string): ReadonlyArray<string> => [
    ...new Set([
      ...inForce.filter(({ name }) => name === file).map(({ key }) => key),
      ...stored.filter(([, value]) => textsOf(value).some((text) => text.includes(file))).map(([key]) => key)
    ])
  ]
}

/** A key of a kind that the runtime cannot export has no id. The id only helps to find a pair. */
const keyIdOf = (publicKey: () => KeyObject): Pick<ListedFile, "key_id"> =>
  Result.match(Result.try(() => publicKey().export({ type: "spki", format: "der" })), {
    onSuccess: (bytes) => ({ key_id: createHash("sha256").update(bytes).digest("hex").slice(0, 16) }),
    onFailure: () => ({})
  })

const certificateIn = (block: string): ListedFile["certificate"] => {
  const certificate = new X509Certificate(block)
  const { issuer, names, validTo } = describeCertificate(certificate)
  const subject = (certificate.subject ?? "").split("\n").join(", ")
  return {
    subject,
    issuer,
    names,
    is_authority: certificate.ca,
    expires_at: validTo.getTime(),
    ...keyIdOf(() => certificate.publicKey)
  }
}

const listedFile = (upload: Upload, users: ReadonlyArray<string>): ListedFile => {
  const { name, text } = upload
  if (isSchemaName(name)) return { name, contains: ["schema"], bytes: text.length, used_by: users }
  // The dashboard asks for the list again and again.
  if (isLarge(upload)) return { name, contains: ["revocation_list"], bytes: text.length, used_by: users }
  const blocks = blocksOf(text)
  const first = blocks.find(({ part }) => part === "certificate")
  const key = blocks.find(({ part }) => part === "private_key")
  return {
    name,
    contains: [...new Set(blocks.map(({ part }) => part))],
    bytes: text.length,
    ...(first === undefined ? {} : { certificate: certificateIn(first.text) }),
    ...(key === undefined ? {} : keyIdOf(() => createPublicKey(createPrivateKey(key.text)))),
    used_by: users
  }
}
