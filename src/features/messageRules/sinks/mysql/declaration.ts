// The sink for MySQL and MariaDB.
import { databaseFields, sinkType } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  note: "also MariaDB",
  fields: databaseFields,
  form: { usual: { url: "mysql://user@host/database", password: "" }, schemes: ["mysql", "mariadb"] },
  database: "mysql",
  tables: {
    types: {
      float: "double",
      exact: "decimal(65, 30)",
      boolean: "boolean",
      // The type json of MySQL does not hold every number.
      json: "longtext",
      text: "longtext",
      time: "datetime(3)"
    },
    quote: "`",
    // FROM_UNIXTIME would give the local time of the server.
    time: (placeholder) => `TIMESTAMPADD(MICROSECOND, CAST(${placeholder} AS SIGNED) * 1000, '1970-01-01')`
  }
})
