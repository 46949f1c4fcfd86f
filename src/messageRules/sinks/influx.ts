// Writes results as lines of InfluxDB's protocol, which other databases for time series read too. If a line is written
// twice, the second one replaces the first in the database.
import { Effect } from "effect"
import { templateFields } from "../Envelope.ts"
import { type OpenSink, SinkFailed } from "../Sink.ts"
import { lineFor, parseLine } from "./linePoint.ts"
import { needsUrl, reach } from "./reach.ts"
import { headersOf, openHttp } from "./sendHttp.ts"

export const openSink: OpenSink = (settings) =>
  Effect.gen(function* () {
    yield* needsUrl(settings)
    const send = yield* openHttp(settings)
    const headers = headersOf(settings)
    const hasCredentials = headers.some(([name]) => name.toLowerCase() === "authorization")
    return {
      writer: (template) => {
        const line = parseLine(template)
        if (typeof line === "string") return line
        return {
          write: (results) => {
            const lines = results.map((result) => lineFor(line, templateFields(result)))
            const message = "the line has no measurement, or no field with a value"
            const refused = new Map(lines.flatMap((one, index) => one === undefined ? [[index, message] as const] : []))
            const body = lines.filter((one) => one !== undefined).join("\n")
            const rest = refused.size === 0
              ? Effect.void
              : Effect.fail(new SinkFailed({ trouble: "data", message, refused }))
            if (body === "") return rest
            return reach(settings).pipe(
              Effect.flatMap(({ password }) =>
                send({
                  url: settings.url,
                  headers: [
                    ["content-type", "text/plain; charset=utf-8"],
                    ...(password === "" || hasCredentials ? [] : [["authorization", `Token ${password}`] as const]),
                    ...headers
                  ],
                  body
                })
              ),
              Effect.andThen(rest)
            )
          }
        }
      }
    }
  })
