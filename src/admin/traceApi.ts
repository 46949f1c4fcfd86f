// The part of the management API that follows clients live. Api.ts includes it. The answer is an event stream, whose
// events have the data `TraceLine` (trace/TraceQueue.ts).
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup, HttpApiSchema } from "effect/http-api"
import { payloadForms } from "../trace/PayloadForm.ts"
import { about } from "./about.ts"
import { Forbidden } from "../manage/Caller.ts"
import { Invalid, Refused } from "../manage/faults.ts"
import { Annotation } from "../manage/endpoint.ts"
import { alone } from "../manage/combining.ts"

export const TraceQuery = Schema.Struct({
  /** A client id. The request names one of client, topic and address. */
  client: Schema.optional(Schema.String),
  /** A topic filter. */
  topic: Schema.optional(Schema.String),
  /** An address or a network. */
  address: Schema.optional(Schema.String),
  payload: Schema.optional(Schema.Literals(payloadForms)),
  seconds: Schema.optional(Schema.FiniteFromString)
})
export type TraceQuery = typeof TraceQuery.Type

export class TraceApi extends HttpApiGroup.make("trace").add(
  HttpApiEndpoint.get("follow", "/trace", {
    query: TraceQuery.fields,
    success: HttpApiSchema.StreamUint8Array({ contentType: "text/event-stream" }),
    error: [Invalid, Refused, Forbidden]
  }).annotate(Annotation, { combining: alone, exampleQuery: { client: "example-client" } }).annotateMerge(
    about(
      "Follow clients live",
      "Answers with an event stream of the packets that clients send and get, and of what the broker denies and drops. Name one of client (an id), topic (a filter) and address (a network). The stream ends after seconds: 600 by default, at most 3,600. payload is size, text or hex; the last two are for administrators, and for viewers with http.viewer_payloads."
    )
  )
).prefix("/api/v1").annotateMerge(about("Trace", "Live view of what clients send and get.")) {}
