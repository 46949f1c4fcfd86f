// Reads and changes the schema in `store.url`. database/databaseOf.ts reads the rest, and reports an invalid URL.

export const defaultSchema = "emqttd"

export const schemaOf = (url: string): string => splitQuery(url).query.get("schema") ?? defaultSchema

export const withSchema = (url: string, schema: string): string => {
  const { base, query } = splitQuery(url)
  query.set("schema", schema)
  return base === "" ? url : `${base}?${query}`
}

const splitQuery = (url: string): { readonly base: string; readonly query: URLSearchParams } => {
  const [, base = "", query = ""] = /^([^?#]*)\??([^#]*)/.exec(url) ?? []
  return { base, query: new URLSearchParams(query) }
}
