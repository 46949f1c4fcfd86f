// The sink for Redis and Valkey.
import { databaseFields, sinkType } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  fields: databaseFields,
  form: { usual: { url: "redis://host", password: "" }, schemes: ["redis", "rediss"], hasOwnSyntax: true },
  database: "redis"
})
