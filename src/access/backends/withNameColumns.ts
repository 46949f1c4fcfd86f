// Makes auth_query return the user name and the client id as the table spells them. A database may find "bob" for "BOB"
// (MySQL's collations, citext). But access rules, bans and sessions compare names exactly, so the broker must use the
// table's spelling. Many queries select only the password, as the original emqttd's did. Only a plain query of one
// table is changed. All others stay as they are.
import type { SqlDialect } from "./parseSqlTemplate.ts"

export const userNameColumn = "emqttd_user_name"
export const clientIdColumn = "emqttd_client_id"

const identifier = '(?:[`"]?[A-Za-z_][\\w$]*[`"]?\\.)?[`"]?[A-Za-z_][\\w$]*[`"]?'
/** Matches a list of columns with optional aliases, followed by the rest of the query starting at "from". */
const plainQuery = new RegExp(
  `^\\s*select\\s+((?:\\*|${identifier}(?:\\s+as\\s+${identifier})?)(?:\\s*,\\s*${identifier}(?:\\s+as\\s+${identifier})?)*)(\\s+from\\s[^]*)$`,
  "i"
)
const notPlain = /\b(?:select|union|group\s+by|having|distinct)\b|--|\/\*|#/i

const comparedWith = (rest: string, placeholder: "%u" | "%c"): string | undefined =>
  new RegExp(`(?:^|[\\s(])(${identifier})\\s*=\\s*(['"]?)${placeholder}\\2(?=[\\s);]|$)`, "i").exec(rest)?.[1]

export interface NamedQuery {
  readonly query: string
  /** True if the query returns the table's spelling of the user name, or does not use the name. */
  readonly spellsUserName: boolean
}

export const withNameColumns = (query: string, dialect: SqlDialect): NamedQuery => {
  const [, columns = "", rest = ""] = plainQuery.exec(query) ?? []
  const given = /(?:^|[\s,.`"])username[`"]?\s*(?:,|$)/i.test(columns)
  if (rest === "" || notPlain.test(rest)) {
    return { query, spellsUserName: !query.includes("%u") || /\busername\b[^]*\bfrom\b/i.test(query) }
  }
  const userName = given ? undefined : comparedWith(rest, "%u")
  // With "or" the row may have been found by something other than the client id.
  const clientId = /\bor\b/i.test(rest) ? undefined : comparedWith(rest, "%c")
  // PostgreSQL pads columns of type char(n) with spaces that do not count. A cast to text removes them.
  const textOf = (column: string) => dialect === "postgres" ? `cast(${column} as text)` : column
  const added = [[userName, userNameColumn], [clientId, clientIdColumn]]
    .flatMap(([column, alias]) => column === undefined ? [] : [`, ${textOf(column)} as ${alias}`])
  return {
    query: `select ${columns}${added.join("")}${rest}`,
    spellsUserName: given || userName !== undefined || !query.includes("%u")
  }
}
