// Reads and changes the schema and the hosts in `store.url`. The store itself reports an invalid address.

/** Splits "postgres://user@one:5432,two:5432/database" into an address for each host. `URL` cannot parse such a list. */
export const urlsOfHosts = (url: string): ReadonlyArray<string> => {
  const [, start, hosts, rest] = /^([^/]*\/\/(?:[^/?#]*@)?)([^/?#]*)(.*)$/s.exec(url) ?? []
  return hosts === undefined ? [url] : hosts.split(",").map((host) => `${start}${host}${rest}`)
}

export const schemaOf = (url: string): string => splitQuery(url).query.get("schema") ?? "emqttd"

export const withSchema = (url: string, schema: string): string => {
  const { base, query } = splitQuery(url)
  query.set("schema", schema)
  return base === "" ? url : `${base}?${query}`
}

const splitQuery = (url: string): { readonly base: string; readonly query: URLSearchParams } => {
  const [, base = "", query = ""] = /^([^?#]*)\??([^#]*)/.exec(url) ?? []
  return { base, query: new URLSearchParams(query) }
}
