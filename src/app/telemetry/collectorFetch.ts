// Sends the requests of the OTLP exporters. Effect's exporters wait for a response without a limit, and tell nobody of
// a refusal, so this file does both.
// Invariant: no log line has a header, the address or the response, because each of them may contain a secret.
import type { EventLog } from "../../metrics/EventLog.ts"
import { isNearby } from "../../platform/addresses.ts"
import type { Trusting } from "../../platform/outbound/fetchTrusting.ts"

export interface CollectorParts {
  readonly signal: "metrics" | "traces"
  readonly timeoutMillis: number
  readonly trusting: Trusting
  readonly log: EventLog
  readonly onFailure: () => void
}

export const collectorFetch = (
  { log, onFailure, signal, timeoutMillis, trusting }: CollectorParts
): typeof globalThis.fetch => {
  let lastError: string | undefined
  /** The log gets one line for each change. */
  const report = (host: string, reason: string | undefined): void => {
    if (reason !== undefined) onFailure()
    if (reason === lastError) return
    lastError = reason
    if (reason === undefined) log.info("OpenTelemetry: the collector takes the export again", { signal, host })
    else log.warning("OpenTelemetry: the collector does not take the export", { signal, host, reason })
  }
  const send = async (input: string | URL | Request, init?: RequestInit): Promise<Response> => {
    const { host, hostname, href } = new URL(input instanceof Request ? input.url : input)
    const late = AbortSignal.timeout(timeoutMillis)
    try {
      const response = await trusting.fetch(href, {
        ...init,
        // A collector on this machine or in the local network is reached without the proxy to the internet.
        ...trusting.optionsFor(href, isNearby(hostname)),
        signal: AbortSignal.any(init?.signal ? [init.signal, late] : [late])
      })
      const body = Buffer.from(await response.arrayBuffer())
      const isJson = response.headers.get("content-type")?.includes("json") === true
      report(
        host,
        !response.ok ? `status ${response.status}` : rejectsPart(body, isJson) ? "it rejects a part" : undefined
      )
      return new Response(null, { status: response.status, headers: response.headers })
    } catch (error) {
      // The exporter aborts its request when the broker stops.
      if (init?.signal?.aborted !== true) {
        report(host, late.aborted ? `no response in ${timeoutMillis} ms` : codeOf(error))
      }
      throw error
    }
  }
  return Object.assign(send, { preconnect: () => {} })
}

const codeOf = (error: unknown): string =>
  error instanceof Error && "code" in error ? `no connection (${String(error.code)})` : "no connection"

/**
 * A collector responds with status 200 also if it has rejected some points or spans. Their number is then in field 1 of
 * `partial_success`, which is field 1 of the response. Protobuf leaves out a number that is 0.
 */
const rejectsPart = (body: Buffer, isJson: boolean): boolean => {
  if (isJson) return /"rejected(?:DataPoints|Spans)"\s*:\s*"?[1-9]/.test(body.toString())
  const lengthEnd = body.findIndex((byte, index) => index > 0 && byte < 0x80)
  return body[0] === 0x0a && body[lengthEnd + 1] === 0x08 && body[lengthEnd + 2] !== 0
}
