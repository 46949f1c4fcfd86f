// Reads the users that EMQX's `import_users` gets: a JSON list, or a JSON or CSV file that is uploaded in a form.
import { Effect, Schema } from "effect"
import { badRequest, type EmqxFault } from "./EmqxFault.ts"
import { decodeAs } from "./EmqxRoute.ts"
import { readCsv } from "./readCsv.ts"

const Row = Schema.Struct({
  user_id: Schema.String,
  password: Schema.String,
  is_superuser: Schema.optional(Schema.Boolean)
})
export type ImportedUser = typeof Row.Type

const Rows = Schema.Array(Row)

/** Hashing a password takes CPU time. */
const maximumRows = 10_000

const onlyPasswords = badRequest(
  "The broker imports passwords and no hashes, because EMQX does not say how they were made." +
    " Add ?type=plain, and give each user a password."
)

/** `type` is the query parameter: "plain", or "hash" for users with password_hash and salt. */
export const readImport = (
  request: Request,
  type: string | null
): Effect.Effect<ReadonlyArray<ImportedUser>, EmqxFault> =>
  Effect.gen(function* () {
    const { isCsv, text } = yield* Effect.tryPromise({
      try: () => textOf(request),
      catch: () => badRequest("The form cannot be read.")
    })
    if (text === undefined) return yield* badRequest("The form has no file with the name filename.")
    const rows: unknown = isCsv ? csvRows(text) : yield* Effect.try({
      try: (): unknown => JSON.parse(text),
      catch: () => badRequest("The users are not valid JSON.")
    })
    if (rows === undefined) return yield* badRequest("The users are not valid CSV with a column user_id.")
    if (type === "hash" || (Array.isArray(rows) && rows.some(hasHash))) return yield* onlyPasswords
    const users = yield* decodeAs(Rows, rows)
    if (users.length === 0) return yield* badRequest("There are no users in the request.")
    if (users.length > maximumRows) return yield* badRequest(`A request can import at most ${maximumRows} users.`)
    return users
  })

const hasHash = (row: unknown): boolean => typeof row === "object" && row !== null && "password_hash" in row

const textOf = async (request: Request): Promise<{ readonly isCsv: boolean; readonly text: string | undefined }> => {
  const type = request.headers.get("content-type") ?? ""
  if (!type.startsWith("multipart/form-data")) return { isCsv: type.startsWith("text/csv"), text: await request.text() }
  const file = (await request.formData()).get("filename")
  if (file === null || typeof file === "string") return { isCsv: false, text: file ?? undefined }
  return { isCsv: file.name.toLowerCase().endsWith(".csv"), text: await file.text() }
}

/** The first line names the columns. Returns undefined if the text is not CSV. */
const csvRows = (text: string): ReadonlyArray<Readonly<Record<string, unknown>>> | undefined => {
  const [columns = [], ...lines] = readCsv(text) ?? []
  if (!columns.includes("user_id")) return undefined
  return lines.filter((fields) => fields.length > 1 || fields[0] !== "").map((fields) =>
    Object.fromEntries(
      columns.slice(0, fields.length).map((column, index) => [
        column,
        column === "is_superuser" ? fields[index] === "true" : fields[index]
      ])
    )
  )
}
