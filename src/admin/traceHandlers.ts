// Implements the request of traceApi.ts.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { HttpApiBuilder } from "effect/http-api"
import type { PayloadForm } from "../trace/PayloadForm.ts"
import { TraceFilter, traceSubjects } from "../trace/TraceFilter.ts"
import type { AdminNode } from "./AdminNode.ts"
import { Api } from "../manage/Api.ts"
import { Caller, Forbidden } from "../manage/Caller.ts"
import { Invalid } from "../manage/faults.ts"
import type { TraceQuery } from "./traceApi.ts"

const defaultSeconds = 600
const mostSeconds = 3_600

export const traceHandlers = (node: AdminNode) =>
  HttpApiBuilder.group(Api, "trace", (handlers) =>
    Effect.succeed(handlers.handleAll({
      follow: ({ query }) =>
        Effect.gen(function* () {
          const payload = query.payload ?? "size"
          yield* mayRead(node, payload)
          const stream = yield* node.trace({
            caller: yield* Caller,
            filter: yield* filterOf(query),
            payload,
            millis: 1_000 * (yield* secondsOf(query))
          })
          return HttpServerResponse.raw(stream, { headers })
        })
    })))

/** `transfer-encoding` tells the HTTP server to send the stream in parts, without waiting for its end. */
const headers = {
  "content-type": "text/event-stream",
  "cache-control": "no-store",
  "transfer-encoding": "chunked"
}

const mayRead = (node: AdminNode, payload: PayloadForm) =>
  Effect.gen(function* () {
    const { name, role } = yield* Caller
    if (payload === "size" || node.showsPayloads(role)) return
    const message =
      `${name} has the role ${role}, and only administrators may see payloads (http.viewer_payloads). Leave out payload=${payload}.`
    return yield* new Forbidden({ message })
  })

const filterOf = (query: TraceQuery) =>
  Effect.gen(function* () {
    const [subject, other] = traceSubjects.filter((name) => query[name] !== undefined)
    if (subject === undefined || other !== undefined) {
      return yield* new Invalid({ message: "name one of client, topic and address" })
    }
    const filter = TraceFilter.of(subject, query[subject] ?? "")
    return filter ?? (yield* new Invalid({ message: `${subject}: ${JSON.stringify(query[subject])} is not valid` }))
  })

const secondsOf = ({ seconds = defaultSeconds }: TraceQuery) =>
  seconds > 0 && seconds <= mostSeconds
    ? Effect.succeed(seconds)
    : Effect.fail(new Invalid({ message: `seconds: ${seconds} is not between 1 and ${mostSeconds}` }))
