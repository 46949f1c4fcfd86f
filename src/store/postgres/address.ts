// Splits `store.url` into the server's address, the schema, and a name for the log.
import { Effect } from "effect"
import { schemaOf } from "../../config/storeUrl.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"

export interface PgAddress {
  /** The address for the server, without `schema`. */
  readonly url: string
  readonly schema: string
  /** The name for the log, without the password: "postgres://host/database?schema=emqttd". */
  readonly name: string
  /** A PEM file; "" = none. */
  readonly ca: string
}

const addressOf = (url: string): Omit<PgAddress, "ca"> | undefined => {
  if (!URL.canParse(url)) return undefined
  const parsed = new URL(url)
  const schema = schemaOf(url)
  if (!/^postgres(ql)?:$/.test(parsed.protocol) || !/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) return undefined
  parsed.searchParams.delete("schema")
  const host = parsed.host === "" ? parsed.searchParams.get("host") ?? "" : parsed.host
  return { url: parsed.href, schema, name: `postgres://${host}${parsed.pathname}?schema=${schema}` }
}

export const parseAddress = (url: string, ca: string): Effect.Effect<PgAddress, StoreFailure> =>
  Effect.suspend(() => {
    const address = addressOf(url)
    return address === undefined
      ? Effect.fail(
        storeFailure("other", "store.url: expected postgres://user:password@host:port/database?schema=name")
      )
      : Effect.succeed({ ...address, ca })
  })
