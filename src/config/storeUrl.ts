// Reads and changes the schema in `store.url`. The store itself reports an invalid address.

export const schemaOf = (url: string): string => URL.parse(url)?.searchParams.get("schema") ?? "emqttd"

export const withSchema = (url: string, schema: string): string => {
  const parsed = URL.parse(url)
  parsed?.searchParams.set("schema", schema)
  return parsed?.href ?? url
}
