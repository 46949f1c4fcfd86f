// Reads the users that EMQX's `import_users` gets: JSON or CSV, as the body or as a file that is uploaded in a form.
import { Effect, Result, Schema } from "effect"
import { Buffer } from "node:buffer"
import { isObject } from "../../manage/server/readJsonBody.ts"
import { decodeText } from "../../platform/decodeText.ts"
import { JsonError, readJson } from "../../platform/json/readJson.ts"
import { csvUsers, type ImportedUser, onlyPasswords } from "./csvUsers.ts"
import { badRequest, type EmqxError } from "./EmqxError.ts"
import { decodeAs, type EmqxRequest } from "./EmqxRoute.ts"
import { choiceParameter } from "./parameters.ts"
import type { CsvError } from "./readCsv.ts"

export const NewUser = Schema.Struct({
  user_id: Schema.String,
  password: Schema.String,
  is_superuser: Schema.optional(Schema.Boolean),
  /** The broker has no namespaces. */
  namespace: Schema.optional(Schema.Null)
})

/** Hashing a password takes CPU time. */
const maximumRows = 10_000

const tooMany = badRequest(`A request can import at most ${maximumRows} users.`)
const errorIn = ({ line, message }: CsvError): EmqxError => badRequest(`No user was imported. Line ${line}: ${message}`)

export const readImport = (
  { query, request }: Pick<EmqxRequest, "query" | "request">
): Effect.Effect<ReadonlyArray<ImportedUser>, EmqxError> =>
  Effect.gen(function* () {
    if ((yield* choiceParameter(query, "type", ["plain", "hash"])) === "hash") return yield* badRequest(onlyPasswords)
    const text = decodeText(yield* bytesOf(request))
    if (Result.isFailure(text)) return yield* errorIn(text.failure)
    // HTTP clients give a file any name and any type, so its content decides.
    const users = /^\s*[[{]/.test(text.success) ? yield* jsonUsers(text.success) : csvUsers(text.success)
    if ("message" in users) return yield* errorIn(users)
    if (users.length === 0) return yield* badRequest("There are no users in the request.")
    return users.length > maximumRows ? yield* tooMany : users
  })

const jsonUsers = (text: string): Effect.Effect<ReadonlyArray<ImportedUser>, EmqxError> => {
  const value = readJson(text)
  if (value instanceof JsonError) {
    return errorIn({ line: text.slice(0, value.at).split("\n").length, message: `not valid JSON: ${value.message}.` })
  }
  const rows: ReadonlyArray<unknown> = Array.isArray(value) ? value : [value]
  if (rows.length > maximumRows) return tooMany
  return rows.some((row) => isObject(row) && "password_hash" in row)
    ? badRequest(onlyPasswords)
    : decodeAs(Schema.Array(NewUser), rows)
}

const bytesOf = (request: Request): Effect.Effect<Uint8Array, EmqxError> =>
  Effect.gen(function* () {
    const isForm = /^multipart\/form-data/i.test(request.headers.get("content-type") ?? "")
    const [source, other] = !isForm ? [request] : yield* Effect.tryPromise({
      try: async () => (await request.formData()).getAll("filename"),
      catch: () => badRequest("The form cannot be read.")
    })
    if (source === undefined || other !== undefined) {
      return yield* badRequest("The form must have one file with the name filename.")
    }
    if (typeof source !== "string") return new Uint8Array(yield* Effect.promise(() => source.arrayBuffer()))
    // The runtime has decoded this field already, and has replaced what is not UTF-8.
    return source.includes("\ufffd") ? yield* badRequest("The field filename is not in UTF-8.") : Buffer.from(source)
  })
