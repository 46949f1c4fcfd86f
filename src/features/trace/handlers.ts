// Starts live traces. The log names their authors, because a trace shows what clients do.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { Invalid, refuse } from "../../manage/errors.ts"
import { CurrentPrincipal, Forbidden } from "../../manage/Principal.ts"
import { type Handlers, logRequest } from "../../manage/server/Handlers.ts"
import { type Parts, showsPayloads } from "../../manage/server/NodeParts.ts"
import type { TraceApi, TraceQuery } from "./api.ts"
import { TraceFilter, traceSubjects } from "./TraceFilter.ts"
import { TracerService } from "./TracerService.ts"

type Needs = Parts<"currentSettings" | "extensions" | "log">

const defaultSeconds = 600
const maxSeconds = 3_600

export const handlers: Handlers<typeof TraceApi, Needs> = (node) => ({
  follow: Effect.fnUntraced(function* ({ query }) {
    const { payload = "size", seconds = defaultSeconds } = query
    const principal = yield* CurrentPrincipal
    if (payload !== "size" && !showsPayloads(node, principal.role)) {
      const message =
        `${principal.name} has the role ${principal.role}, and only administrators may see payloads (http.viewer_payloads). Leave out payload=${payload}.`
      return yield* new Forbidden({ message })
    }
    const filter = yield* filterOf(query)
    if (seconds <= 0 || seconds > maxSeconds) {
      return yield* new Invalid({ message: `seconds: ${seconds} is not between 1 and ${maxSeconds}` })
    }
    const tracer = yield* Effect.orDie(node.extensions.load(TracerService))
    const stream = tracer.start({ principal, filter, payload, millis: 1_000 * seconds })
    if (stream === undefined) {
      const message =
        `there are ${tracer.size} traces on this node already, and ${principal.name} has no further share. End one of them first.`
      return yield* refuse(message)
    }
    yield* logRequest(node, "trace started", { subject: filter.subject, value: filter.value, payload })
    return HttpServerResponse.raw(stream, { headers })
  })
})

/** `transfer-encoding` tells the HTTP server to send the stream in parts, without waiting for its end. */
const headers = {
  "content-type": "text/event-stream",
  "cache-control": "no-store",
  "transfer-encoding": "chunked"
}

const filterOf = Effect.fnUntraced(function* (query: TraceQuery) {
  const [subject, other] = traceSubjects.filter((name) => query[name] !== undefined)
  if (subject === undefined || other !== undefined) {
    return yield* new Invalid({ message: "name one of client, topic and address" })
  }
  if (query.tenant !== undefined && subject !== "client") {
    return yield* new Invalid({ message: "tenant: it needs client. For all its messages, follow tenants/NAME/#" })
  }
  const filter = TraceFilter.of(subject, query[subject] ?? "", query.tenant)
  return filter ?? (yield* new Invalid({ message: `${subject}: ${JSON.stringify(query[subject])} is not valid` }))
})
