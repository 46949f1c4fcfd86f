// The endpoint that follows clients live. Its response is an event stream, whose events have the data `TraceLine`
// (trace/TraceQueue.ts).
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiSchema } from "effect/http-api"
import { mergedStreams } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, Refused } from "../../manage/errors.ts"
import { Forbidden } from "../../manage/Principal.ts"
import { payloadForms } from "./PayloadForm.ts"
import { aboutTrace } from "./TraceQueue.ts"

export const TraceQuery = Schema.Struct({
  /** A client id. The request names one of client, topic and address. */
  client: Schema.optional(Schema.String),
  /** The tenant of that client. */
  tenant: Schema.optional(Schema.String),
  /** A topic filter. */
  topic: Schema.optional(Schema.String),
  /** An address or a network. */
  address: Schema.optional(Schema.String),
  payload: Schema.optional(Schema.Literals(payloadForms)),
  seconds: Schema.optional(Schema.FiniteFromString)
})
export type TraceQuery = typeof TraceQuery.Type

export const TraceApi = group("trace", {
  prefix: "/api/v1",
  summary: "Trace",
  description: "Live view of what clients send and get."
}, [
  HttpApiEndpoint.get("follow", "/trace", {
    query: TraceQuery.fields,
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/event-stream" }),
    error: [Invalid, Refused, Forbidden]
  }).pipe(declared({
    summary: "Follow clients live",
    description:
      "Returns an event stream of the packets that clients send and get, and of what the broker denies and drops. Name one of client (an id), topic (a filter) and address (a network). The stream ends after seconds: 600 by default, at most 3,600. payload is size, text or hex; the last two are for administrators, and for viewers with http.viewer_payloads.",
    exampleQuery: { client: "example-client" },
    combining: mergedStreams(({ node, reason }) =>
      aboutTrace(Date.now(), "node_missing", `the trace has ended on ${node}: ${reason}`)
    )
  }))
])
