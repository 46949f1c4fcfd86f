// Makes the service and the request headers from `[auth_http]`, for the authenticator "http" and the source of access
// rules "http". Each of the two gets its own back end, so a slow one does not delay the other. The value of a header
// reaches no log line and no error.
import { Effect, Redacted } from "effect"
import type { AuthHttpSettings } from "../../config/Settings.ts"
import type { Counters } from "../../metrics/Counters.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { readPem } from "../readText.ts"
import { HttpBackend } from "./HttpBackend.ts"

interface Parts {
  readonly log: EventLog
  readonly counters: Counters
}

export const headersOf = ({ headers }: AuthHttpSettings): ReadonlyArray<string> =>
  headers.map((one) => Redacted.value(one))

export const makeHttpBackend = Effect.fnUntraced(function* (settings: AuthHttpSettings, { counters, log }: Parts) {
  return yield* HttpBackend.make({
    name: "auth_http",
    ca: yield* readPem("auth_http.ca", settings.ca),
    dialLimits: settings.dialLimits,
    timeoutMillis: settings.timeoutMillis,
    connections: settings.poolSize,
    waiting: settings.maxWaiting,
    maxResponse: settings.maxAnswerBytes,
    proxyNearby: settings.proxyNearby,
    counters,
    breaker: {
      failures: settings.breakerFailures,
      restMillis: settings.breakerRestMillis,
      onOpen: (reason) => log.error("auth_http does not respond, requests stop for a while", { reason }),
      onClose: () => log.info("auth_http responds again", {})
    }
  })
})
