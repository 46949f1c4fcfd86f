// Users and access rules in an SQL database, found by the three queries of the original emqttd: auth_query, super_query
// and acl_query. A query is made once from the settings, and only its parameters differ between clients.
import { Effect, type Scope } from "effect"
import type { AuthSqlSettings } from "../../config/Settings.ts"
import { insecureSetup } from "../../metrics/generalAlerts.ts"
import {
  type Backend,
  type BackendFailure,
  backendFailure,
  type MakeBackend,
  namingSetting,
  type UserRow
} from "./Backend.ts"
import { BackendPool, type DatabaseConnection } from "./ConnectionPool.ts"
import { parametersOf, parseSqlTemplate, type SqlTemplate } from "./parseSqlTemplate.ts"
import { type Names, parseTemplates } from "./placeholders.ts"
import type { SqlDialect } from "./scanSql.ts"
import { type ReachSettings, readReachSettings } from "./transport.ts"

export type SqlRow = { readonly [column: string]: unknown }

export interface SqlConnection<Parameter = string | null> extends DatabaseConnection {
  /** Gives at most `rows` rows. The server keeps the prepared statement, unless `isKept` is false. */
  readonly query: (sql: string, parameters: ReadonlyArray<Parameter>, rows: number, isKept?: boolean) => Effect.Effect<
    ReadonlyArray<SqlRow>,
    BackendFailure
  >
}

/** A query that is missing is never sent. */
export type SqlQueries = { readonly [Setting in "auth_query" | "super_query" | "acl_query"]?: SqlTemplate }

const sqlBackend = (
  name: string,
  pool: BackendPool<SqlConnection>,
  queries: SqlQueries,
  { authQuery, maxRules, tenantColumn }: AuthSqlSettings
): Backend => {
  const ask = (setting: keyof SqlQueries, names: Names): Effect.Effect<ReadonlyArray<SqlRow>, BackendFailure> => {
    const template = queries[setting]
    if (template === undefined) return Effect.succeed([])
    const parameters = parametersOf(template, names)
    const query = (given: ReadonlyArray<string | null>) =>
      pool.use((connection) => connection.query(template.sql, given, maxRules + 1))
    return Effect.mapError(
      Effect.catchIf(query(parameters), ({ isBadValue }) => isBadValue === true, (failure) =>
        // A numeric column cannot match a client id that is not a number. So the query is repeated without that value.
        // The server names the bad value only in its message, so each value is left out in turn.
        Effect.firstSuccessOf([
          ...parameters.flatMap((value, index) => value === null ? [] : [query(parameters.with(index, null))]),
          Effect.fail(failure)
        ])),
      namingSetting(setting)
    )
  }
  const tooManyRules = backendFailure("refused", `${name}: acl_query gives more than max_rules = ${maxRules} rows`)
  const checksPassword = queries.auth_query?.uses.has("%P") === true
  const mayGiveVerdict = checksPassword && !plainQuery.test(authQuery)
  return {
    name,
    checksPassword,
    repeats: { findUser: isRepeatable(queries.auth_query), isSuperuser: isRepeatable(queries.super_query) },
    checksUserName: queries.auth_query?.uses.has("%u") === true,
    ...tenantColumn !== "" && {
      tenants: { setting: `auth_${name}.tenant_column`, source: JSON.stringify([tenantColumn, authQuery]) }
    },
    findUser: (names) =>
      Effect.map(ask("auth_query", names), (rows) => {
        const [row] = rows
        const user = row === undefined || (mayGiveVerdict && saysNo(row)) ? undefined : userOf(row)
        if (user === undefined || tenantColumn === "") return user
        return {
          ...user,
          tenants: rows.map((row) => Object.hasOwn(row, tenantColumn) ? textOrNull(row[tenantColumn]) : null)
        }
      }),
    isSuperuser: (names) => Effect.map(ask("super_query", names), ([row]) => row && isTrue(Object.values(row)[0])),
    findRules: (names) =>
      Effect.filterOrFail(ask("acl_query", names), (rows) => rows.length <= maxRules, () => tooManyRules)
  }
}

const isRepeatable = (query: SqlTemplate | undefined): boolean =>
  query !== undefined && !query.uses.has("%P") && !/^\s*(?:insert|update|delete)\b/i.test(query.sql)

/** A query such as "select count(*) …" or "select check_password(…)" gives a row for a wrong password too. */
const saysNo = (row: SqlRow): boolean => {
  const [only, ...others] = Object.entries(row)
  if (only === undefined || others.length > 0 || only[0] === "password" || only[0] === "username") return false
  return [null, "", "0", "f", "false"].includes(textOrNull(only[1]))
}

const userOf = (row: SqlRow): UserRow => {
  const column = (name: string) => name in row ? textOrNull(row[name]) : undefined
  return {
    password: column("password"),
    salt: textOrNull(row["salt"]),
    userName: column("username" in row ? "username" : userNameColumn),
    ...(clientIdColumn in row ? { clientId: column(clientIdColumn) ?? undefined } : {})
  }
}

const textOrNull = (value: unknown): string | null =>
  value === null || value === undefined
    ? null
    : value instanceof Uint8Array
    ? Buffer.from(value).toString("utf8")
    : String(value)

/** The original emqttd stores is_superuser as 1. Bit columns and booleans count too. */
const isTrue = (value: unknown): boolean =>
  value === true || value === 1 || value === 1n || value === "1" || value === "true" || value === "t" ||
  (value instanceof Uint8Array && value.length === 1 && (value[0] === 1 || value[0] === 0x31))

/** The query from the manual of the original emqttd, with a sort order added. */
const originalAclQuery = "select allow, ipaddr, username, clientid, access, topic from mqtt_acl " +
  "where ipaddr = '%a' or username = '%u' or username = '$all' or clientid = '%c' order by id"

export const makeSqlBackend = (
  dialect: SqlDialect,
  load: () => Promise<(name: string, reach: ReachSettings) => Effect.Effect<SqlConnection, BackendFailure, Scope.Scope>>
): MakeBackend<AuthSqlSettings> =>
  Effect.fnUntraced(function* (settings, host) {
    const table = `auth_${dialect}`
    const { aclQuery, authQuery, superQuery: super_query } = settings
    const { query: auth_query, spellsUserName } = withNameColumns(authQuery, dialect)
    if (!spellsUserName) {
      host.log.warning("auth_query gives no column username: add it, or a client may write its name in several ways", {
        setting: `${table}.auth_query`
      }, insecureSetup)
    }
    const acl_query = aclQuery === "" ? originalAclQuery : aclQuery
    const templates = yield* parseTemplates(
      table,
      { auth_query, super_query, acl_query },
      (text) => parseSqlTemplate(text, dialect)
    )
    const reach = yield* readReachSettings(table, settings)
    const connect = yield* Effect.promise(load)
    const pool = new BackendPool({ name: dialect, settings, open: connect(dialect, reach), host })
    yield* Effect.addFinalizer(() => pool.close)
    return sqlBackend(dialect, pool, templates, settings)
  })

const userNameColumn = "emqttd_user_name"
const clientIdColumn = "emqttd_client_id"

const identifier = '(?:[`"]?[A-Za-z_][\\w$]*[`"]?\\.)?[`"]?[A-Za-z_][\\w$]*[`"]?'
/** Matches a list of columns with optional aliases, followed by the rest of the query starting at "from". */
const plainQuery = new RegExp(
  `^\\s*select\\s+((?:\\*|${identifier}(?:\\s+as\\s+${identifier})?)(?:\\s*,\\s*${identifier}(?:\\s+as\\s+${identifier})?)*)(\\s+from\\s[^]*)$`,
  "i"
)
const notPlain = /\b(?:select|union|group\s+by|having|distinct)\b|--|\/\*|#/i

const comparedWith = (rest: string, placeholder: "%u" | "%c"): string | undefined =>
  new RegExp(`(?:^|[\\s(])(${identifier})\\s*=\\s*(['"]?)${placeholder}\\2(?=[\\s);]|$)`, "i").exec(rest)?.[1]

interface NamedQuery {
  readonly query: string
  /** True if the query returns the table's spelling of the user name, or does not use the name. */
  readonly spellsUserName: boolean
}

/**
 * Makes auth_query return the user name and the client id as the table spells them. A database may find "bob" for
 * "BOB" (MySQL's collations, citext). But access rules, bans and sessions compare names exactly, so the broker must
 * use the table's spelling. Many queries select only the password, as the original emqttd's did. Only a plain query of
 * one table is changed. All others stay as they are.
 */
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
