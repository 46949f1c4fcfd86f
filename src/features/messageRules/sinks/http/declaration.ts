// The sink for web services.
import { choice } from "../../../../config/settingCodecs.ts"
import { setting } from "../../../../config/table.ts"
import { sinkType, webFields } from "../../settings/sinkType.ts"

export const declaration = sinkType({
  fields: {
    ...webFields,
    method: setting("method", "HTTP method", choice(["post", "put"]), "post")`
      The method of each request; for "http": "post" or "put".`,
    body: setting("body", "Request body", choice(["single", "list", "lines"]), "single")`
      How results are packed into requests. For "http": "single" = a request for each result. "list" = one request with
      a list of results in JSON. "lines" = one request with a line for each result.`
  },
  form: { usual: { url: "", headers: "" } },
  templates: ["url", "headers"]
})
