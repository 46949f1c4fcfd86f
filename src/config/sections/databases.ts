// The database types that can hold the users and access rules of clients. Settings, authenticators and rule sources are
// derived from this list. To add a type, write its table of settings beside this file and its connection in
// `access/backends`, then add an entry here: the compiler names what is missing.
import { authRedis } from "./authRedis.ts"
import { authMysql, authPostgres } from "./authSql.ts"

const databases = { postgres: authPostgres, mysql: authMysql, redis: authRedis }

export type DatabaseType = keyof typeof databases

export const databaseTypes = Object.keys(databases) as ReadonlyArray<DatabaseType>

export const isDatabaseType = (type: string): type is DatabaseType => Object.hasOwn(databases, type)

/** Makes one value for each type. */
export const forEachDatabase = <A>(make: (type: DatabaseType) => A) =>
  Object.fromEntries(databaseTypes.map((type) => [type, make(type)])) as { readonly [Type in DatabaseType]: A }

/** The tables by their names, such as `auth_postgres`. */
export const databaseSections = Object.fromEntries(databaseTypes.map((type) => [`auth_${type}`, databases[type]])) as {
  readonly [Type in DatabaseType as `auth_${Type}`]: (typeof databases)[Type]
}

export type DatabaseSettings = {
  readonly [Type in DatabaseType as `auth_${Type}`]: (typeof databases)[Type]["defaults"]
}
