// Splits `store.url` into the addresses of its servers, the schema, and a name for the log.
import { Effect } from "effect"
import { schemaOf, urlsOfHosts } from "../../config/storeUrl.ts"
import { type StoreFailure, storeFailure } from "../Engine.ts"

export interface PgAddress {
  /** The address for each host, without `schema`. */
  readonly urls: ReadonlyArray<string>
  readonly schema: string
  /** The name for the log, without the password: "postgres://host/database?schema=emqttd". */
  readonly name: string
  /** A PEM file; "" = none. */
  readonly ca: string
}

const addressOf = (url: string): Omit<PgAddress, "ca"> | undefined => {
  const texts = urlsOfHosts(url)
  if (!texts.every((text) => URL.canParse(text))) return undefined
  const servers = texts.map((text) => new URL(text))
  const schema = schemaOf(url)
  const [first] = servers
  if (first === undefined || !/^postgres(ql)?:$/.test(first.protocol)) return undefined
  if (!/^[a-z_][a-z0-9_]{0,62}$/.test(schema)) return undefined
  for (const { searchParams } of servers) searchParams.delete("schema")
  const hosts = servers.map(({ host, searchParams }) => host === "" ? searchParams.get("host") ?? "" : host)
  const name = `postgres://${hosts.join()}${first.pathname}?schema=${schema}`
  return { urls: servers.map(({ href }) => href), schema, name }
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
