// The endpoints for uploaded certificates, keys, revocation lists and schemas. All nodes of a cluster have the same ones.
// No response contains a private key.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../combining.ts"
import { changeByName, declared, group } from "../endpoint.ts"
import { Invalid, NotFound, Refused } from "../errors.ts"

export const ListedFile = Schema.Struct({
  /** The value for a stored setting such as listeners.tls.certificate. */
  name: Schema.String,
  contains: Schema.Array(Schema.Literals(["certificate", "private_key", "public_key", "revocation_list", "schema"])),
  bytes: Schema.Int,
  /** The first certificate of the file. */
  certificate: Schema.optional(Schema.Struct({
    subject: Schema.String,
    issuer: Schema.String,
    /** The host names and addresses that it is for. */
    names: Schema.Array(Schema.String),
    is_authority: Schema.Boolean,
    expires_at: Schema.Finite,
    /** A digest of its public key. */
    key_id: Schema.optional(Schema.String)
  })),
  /** The private key of the file belongs to the certificates with this `key_id`. */
  key_id: Schema.optional(Schema.String),
  /** The keys of the settings that name the file. */
  used_by: Schema.Array(Schema.String)
})

export const FilesList = Schema.Struct({ files: Schema.Array(ListedFile) })

const examplePem =
  "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAM8Yr63Ve32EMuBtyhCpwPuFL6jd1V58WFwvXYfEQ6ys=\n-----END PUBLIC KEY-----\n"

export const NewFile = Schema.Struct({
  /** The name of the original, such as "server.crt". */
  name: Schema.String,
  content: Schema.String.annotate({ examples: [examplePem] }),
  /** Use "base64" for the bytes of a file whose form you do not know. */
  encoding: Schema.optional(Schema.Literals(["plain", "base64"])),
  /** For PKCS #12 or an encrypted key. The broker stores the key decrypted, and forgets the passphrase. */
  passphrase: Schema.optional(Schema.String)
})

export const FileContent = Schema.Struct({ name: Schema.String, content: Schema.String })

export type ListedFile = typeof ListedFile.Type
export type FilesList = typeof FilesList.Type

const name = { params: { name: Schema.String } }

export const FilesApi = group("files", {
  prefix: "/api/v1/files",
  summary: "Files",
  description: "Certificates, keys, revocation lists and schemas for the stored settings."
}, [
  HttpApiEndpoint.get("list", "/", { success: FilesList }).pipe(declared({
    summary: "List the uploaded files",
    description: "Returns the kind of each file, and the settings that use it.",
    combining: alone
  })),
  HttpApiEndpoint.post("add", "/", { payload: NewFile, success: ListedFile, error: [Invalid, Refused] }).pipe(declared({
    summary: "Upload a certificate, a key, a revocation list or a schema",
    description:
      "Takes PEM, DER, PKCS #7 or PKCS #12 of at most 128 KiB, or CRLs of 7.75 MiB. A name that ends with .proto or .json marks a schema of payloads. A missing or wrong passphrase gets the code needs_passphrase. A CRL deletes its earlier editions that no setting uses. The response has the name for the settings. It ends with a digest of the content, so a renewed certificate gets a new name.",
    combining: alone
  })),
  HttpApiEndpoint.get("show", "/:name", { ...name, success: FileContent, error: [NotFound, Refused] }).pipe(declared({
    summary: "Read an uploaded file",
    description: "Returns its text. Nobody can read a file that has a private key.",
    combining: alone
  })),
  HttpApiEndpoint.delete("remove", "/:name", changeByName).pipe(declared({
    summary: "Delete an uploaded file",
    description: "A file that a setting uses cannot be deleted.",
    combining: alone
  }))
])
