// The database types that can hold the users and access rules of clients. Settings, authenticators and rule sources are
// derived from this list. To add a type, write its table of settings beside this file and its connection in
// `access/backends`, then add an entry here: the compiler names what is missing.
import { type Fields, keysOf, optionalTable } from "../table.ts"
import { authRedis, authRedisDefaults } from "./authRedis.ts"
import { authMysql, authPostgres, authSqlDefaults } from "./authSql.ts"

const database = <S extends object>(fields: Fields<S>, defaults: S) => ({
  defaults,
  keys: keysOf(fields),
  table: optionalTable(fields, defaults)
})

const databases = {
  postgres: database(authPostgres, authSqlDefaults),
  mysql: database(authMysql, authSqlDefaults),
  redis: database(authRedis, authRedisDefaults)
}

export type DatabaseType = keyof typeof databases

export const databaseTypes = Object.keys(databases) as ReadonlyArray<DatabaseType>

export const isDatabaseType = (type: string): type is DatabaseType => Object.hasOwn(databases, type)

/** Makes one value for each type. */
export const forEachDatabase = <A>(make: (type: DatabaseType) => A) =>
  Object.fromEntries(databaseTypes.map((type) => [type, make(type)])) as { readonly [Type in DatabaseType]: A }

/** Collects the field `key` of each entry, by table name, such as `auth_postgres`. */
const tables = <Key extends "defaults" | "table">(key: Key) =>
  Object.fromEntries(databaseTypes.map((type) => [`auth_${type}`, databases[type][key]])) as {
    readonly [Type in DatabaseType as `auth_${Type}`]: (typeof databases)[Type][Key]
  }

export const databaseDefaults = tables("defaults")
export const databaseTables = tables("table")
export const databaseKeys = databaseTypes.map((type) => [`auth_${type}`, databases[type].keys] as const)

export type DatabaseSettings = typeof databaseDefaults
