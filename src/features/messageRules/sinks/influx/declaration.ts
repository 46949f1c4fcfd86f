// The sink for InfluxDB.
import { serverFields, sinkType, webFields } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  note: "also other databases that read its line protocol",
  fields: { ...webFields, password: serverFields.password },
  form: { usual: { url: "", password: "" }, hasOwnSyntax: true },
  database: "influx"
})
