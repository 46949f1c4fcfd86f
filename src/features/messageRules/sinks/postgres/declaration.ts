// The sink for PostgreSQL.
import { databaseFields, sinkType } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  note: "also Timescale",
  fields: databaseFields,
  form: { usual: { url: "postgres://user@host/database", password: "" }, schemes: ["postgres", "postgresql"] },
  database: "postgres",
  tables: {
    types: {
      float: "double precision",
      exact: "numeric",
      boolean: "boolean",
      json: "jsonb",
      text: "text",
      time: "timestamptz"
    },
    quote: `"`,
    time: (placeholder) => `to_timestamp(${placeholder}::bigint / 1000.0)`
  }
})
