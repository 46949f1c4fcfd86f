// Reads the users that EMQX's `import_users` gets: JSON or CSV, as the body or as a file that is uploaded in a form.
import { Effect, Result, Schema } from "effect"
import { Buffer } from "node:buffer"
import { userError } from "../../../access/users/makeUser.ts"
import { decodeText } from "../../../base/platform/decodeText.ts"
import { JsonError, readJson } from "../../../base/platform/json/readJson.ts"
import { type CsvError, type CsvField, type CsvRow, damageOf, readCsv } from "../../../base/platform/readCsv.ts"
import { isObject } from "../../../manage/server/readJsonBody.ts"
import { badRequest, decodeAs, type EmqxError, type EmqxRequest } from "./EmqxRoute.ts"
import { choiceParameter } from "./parameters.ts"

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

export const readImport = Effect.fnUntraced(function* ({ query, request }: Pick<EmqxRequest, "query" | "request">) {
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

const bytesOf = Effect.fnUntraced(function* (request: Request): Effect.fn.Return<Uint8Array, EmqxError> {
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

export type ImportedUser = typeof NewUser.Type

const onlyPasswords = "The broker imports passwords and no hashes, because EMQX does not say how they were made." +
  " Add ?type=plain, and give each user a password."

const columns = ["user_id", "password", "is_superuser"]

/** Spreadsheets write these words in the language of their user. */
const booleans: ReadonlyMap<string, boolean> = new Map([
  ..."true 1 yes wahr vrai verdadero verdadeiro vero waar".split(" ").map((word) => [word, true] as const),
  ..."false 0 no falsch faux falso onwaar".split(" ").map((word) => [word, false] as const),
  ["", false]
])

/**
 * Reads the users of an import from CSV. A file is read as it was meant, or it is refused with line and cause. No
 * message quotes a field, because a password may have slipped into any column.
 */
export const csvUsers = (text: string): ReadonlyArray<ImportedUser> | CsvError => {
  const rows = readCsv(text)
  if ("message" in rows) return rows
  const [head, ...others] = rows
  if (head === undefined) return []
  const names = head.fields.map((field) => field.text.trim().toLowerCase().replaceAll(/[ -]/g, "_"))
  const error = headError(names)
  if (error !== undefined) return { line: head.line, message: error }
  const indexes = columns.map((column) => names.indexOf(column))
  const users: Array<ImportedUser> = []
  for (const row of others) {
    const user = userOf(row, names, indexes)
    if ("message" in user) return user
    users.push(user)
  }
  return users
}

const headError = (names: ReadonlyArray<string>): string | undefined => {
  if (names.includes("password_hash")) return onlyPasswords
  if (!names.includes("user_id") || !names.includes("password")) {
    return "the first row must name the columns user_id and password, with a comma, a semicolon or a tab between them."
  }
  const twice = columns.find((column) => names.indexOf(column) !== names.lastIndexOf(column))
  if (twice !== undefined) return `there are two columns ${twice}.`
  // Other columns are notes, but this one is meant to give rights.
  const similar = names.findIndex((name) => name.includes("super") && name.includes("user") && name !== "is_superuser")
  return similar < 0 ? undefined : `column ${similar + 1} must have the name is_superuser.`
}

const none: CsvField = { text: "", isQuoted: false }

const userOf = (
  { fields, line }: CsvRow,
  names: ReadonlyArray<string>,
  indexes: ReadonlyArray<number>
): ImportedUser | CsvError => {
  const invalid = (message: string): CsvError => ({ line, message })
  const extra = fields.findIndex((field, index) => field.text !== "" && (names[index] ?? "") === "")
  if (extra >= 0) return invalid(`field ${extra + 1} has no column. Put a field that contains the separator in quotes.`)
  const [name = none, password = none, superuser = none] = indexes.map((index) => fields[index])
  if (name.text === "user_id" && password.text === "password") {
    return invalid("the names of the columns are there again.")
  }
  const damage = damageOf("user_id", name) ?? damageOf("password", password)
  if (damage !== undefined) return invalid(damage)
  const error = userError(name.text, password.text)
  if (error !== undefined) return invalid(`${error}.`)
  const is_superuser = booleans.get(superuser.text.trim().toLowerCase())
  if (is_superuser === undefined) return invalid("is_superuser must be true or false.")
  return { user_id: name.text, password: password.text, is_superuser }
}
