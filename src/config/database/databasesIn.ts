// Finds all database URLs of the settings, with their errors and warnings.
// An error stops a start or a change. But a URL that is stored already stays in the settings, and each of its
// connections fails. So the other stored settings stay in force, and a message rule keeps its queue until the repair.
import { Record, Result } from "effect"
import type { Database } from "../../base/platform/outbound/Database.ts"
import { declarationsOf } from "../Catalog.ts"
import type { KeyError } from "../guard/tablesOf.ts"
import { authenticatorTables } from "../sections/authentication.ts"
import type { Settings } from "../Settings.ts"
import type { DatabaseTable } from "../SettingsDeclaration.ts"
import { databaseOf, storeDatabaseOf } from "./databaseOf.ts"
import type { DatabaseKind } from "./splitUrl.ts"

type Found = readonly [key: string, Result.Result<Database, string>]

/** The tables that have a URL, apart from `[store]`. */
export const databaseTables = (settings: Settings): ReadonlyArray<DatabaseTable & { readonly kind: DatabaseKind }> =>
  [
    ...Record.toEntries(authenticatorTables).flatMap(([table, { database }]): ReadonlyArray<DatabaseTable> => {
      const values = settings[table]
      return "url" in values && "tls" in values ? [{ kind: database, table, values }] : []
    }),
    ...declarationsOf(settings).flatMap(({ databases }) => databases?.(settings) ?? [])
  ].flatMap(({ kind, table, values }) => kind === undefined || values.url === "" ? [] : [{ kind, table, values }])

const urlsIn = (settings: Settings): ReadonlyArray<Found> => {
  const { ca, engine, url } = settings.store
  return [
    ...engine === "postgres" && url !== "" ? [["store.url", storeDatabaseOf(url, ca)] as const] : [],
    ...databaseTables(settings).map((
      { kind, table, values }
    ): Found => [`${table}.url`, databaseOf(kind, table, values)])
  ]
}

/** Leaves out those with an error. */
export const databasesIn = (settings: Settings): ReadonlyArray<Database> =>
  urlsIn(settings).flatMap(([, found]) => Result.isSuccess(found) ? [found.success] : [])

export const databaseErrors = (settings: Settings): ReadonlyArray<KeyError> =>
  urlsIn(settings).flatMap(([key, found]) =>
    Result.isFailure(found) ? [{ key, message: found.failure.slice(`${key}: `.length) }] : []
  )

/** The CAs, certificates and keys that the URLs name. */
export const databaseFiles = (settings: Settings): ReadonlyArray<{ readonly key: string; readonly file: string }> =>
  databasesIn(settings).flatMap(({ table, tls }) => tls.fromUrl.map((one) => ({ key: `${table}.url`, file: tls[one] })))

export const databaseWarnings = (settings: Settings): ReadonlyArray<string> => {
  const { engine, url } = settings.store
  return [
    ...url !== "" && engine !== "postgres"
      ? [
        engine === "sqlite"
          ? "store.url is not in use, because the store is in SQLite. To move it there, run: emqttd store move"
          : `store.url is ignored, because store.engine is "${engine}". Remove one of them`
      ]
      : [],
    ...urlsIn(settings).flatMap(([, found]) =>
      Result.isSuccess(found) ? found.success.warnings : [`${found.failure}. Until then, the broker does not connect`]
    )
  ]
}
