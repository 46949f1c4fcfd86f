// Reads `store.url` and `store.ca`: the database, the schema, and a name for the log.
import { Effect } from "effect"
import { type Database, storeDatabaseOf } from "../../config/database/databaseOf.ts"
import { schemaOf } from "../../config/storeUrl.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"

export interface PgAddress {
  readonly database: Database
  /** It has only letters, digits and underscores. Quote it in SQL, because it can be a reserved word. */
  readonly schema: string
  /** The name for the log, without the password: "postgres://host/database?schema=emqttd". */
  readonly name: string
}

export const parseAddress = (url: string, ca: string): Effect.Effect<PgAddress, StoreFailure> =>
  Effect.mapBoth(Effect.fromResult(storeDatabaseOf(url, ca)), {
    onFailure: (message) => storeFailure("other", message),
    onSuccess: (database) => {
      const schema = schemaOf(url)
      const [, written = "", path = ""] = /\/\/(?:[^?#]*@)?([^/?#]*)([^?#]*)/.exec(url) ?? []
      const hosts = written || (database.parameters.get("host") ?? "")
      return { database, schema, name: `postgres://${hosts}${path}?schema=${schema}` }
    }
  })
