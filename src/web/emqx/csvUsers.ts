// Reads the users of an import from CSV. Pure.
// A file is read as it was meant, or it is refused with line and cause. No message quotes a field, because a password
// may have slipped into any column.
import { userError } from "../../access/users/makeUser.ts"
import { type CsvError, type CsvField, type CsvRow, readCsv } from "./readCsv.ts"

export interface ImportedUser {
  readonly user_id: string
  readonly password: string
  readonly is_superuser?: boolean | undefined
}

export const onlyPasswords =
  "The broker imports passwords and no hashes, because EMQX does not say how they were made." +
  " Add ?type=plain, and give each user a password."

const columns = ["user_id", "password", "is_superuser"]

/** Spreadsheets write these words in the language of their user. */
const booleans: ReadonlyMap<string, boolean> = new Map([
  ..."true 1 yes wahr vrai verdadero verdadeiro vero waar".split(" ").map((word) => [word, true] as const),
  ..."false 0 no falsch faux falso onwaar".split(" ").map((word) => [word, false] as const),
  ["", false]
])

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

/** Finds what people and spreadsheets do to a field by mistake. Quotes say that the field is meant as it stands. */
const damageOf = (column: string, { isQuoted, text }: CsvField): string | undefined => {
  if (text.includes("\n")) return `${column} contains a line break.`
  if (isQuoted) return undefined
  if (text !== text.trim()) return `${column} begins or ends with a space. Remove it, or put the field in quotes.`
  if (/^\d(?:[.,]\d+)?E\+\d\d$/.test(text)) {
    return `${column} is a number that a spreadsheet has shortened. Format the column as text, or put the field in quotes.`
  }
  return /^=".*"$/.test(text) ? `${column} is a formula. Write its text alone.` : undefined
}
