// The one event stream of a dashboard. The page names the GET requests whose responses it shows. The stream repeats
// them with the rights of the principal, and sends each response that has changed.
// A request is repeated only after the page has read its response. Expensive ones are repeated less often, and
// so are those whose responses no longer change.
import { Buffer } from "node:buffer"
import { setTimeout as sleep } from "node:timers/promises"
import { untilNextRound } from "../../../base/otp/beats.ts"
import { admitsPrincipal, shareOf } from "../../../broker/http/principalLimits.ts"
import { harmlessLimit } from "../../../metrics/generalAlerts.ts"
import { Tally } from "../../../metrics/ledger/Tally.ts"
import { streamResponse } from "../../messages/eventStream.ts"
import type { Principal } from "../../Principal.ts"
import { readJsonBody } from "../../server/readJsonBody.ts"
import { errorResponse } from "../responses.ts"
import type { SiteRequest, SiteServices } from "../SiteRequest.ts"

/** The data of one event. `question` is the position of the request in the list of the page. */
export interface LiveEvent {
  readonly question: number
  readonly status: number
  /** For a trace, the body is the list of new lines. */
  readonly body: unknown
}

const maxQuestions = 48
const longestQuestion = 16_384
const longestResponse = 2 * 1024 * 1024
/** The pause after a request is this many times its duration, within these limits in ms. */
const pauseFactor = 100
const shortestPause = 1_000
const longestPause = 5_000
/** The pause is also this share of the time for which the response has not changed, up to a limit. */
const restShare = 0.1
const longestRest = 10_000
/** These figures change all the time. So their pause grows with the age of the stream, which each action renews. */
const figures = /^(?:status|load)\b/
/** The requests of a page begin one after the other, so that clients get their turn in between. */
const staggerMillis = 3

const isQuestions = (value: unknown): value is ReadonlyArray<string> =>
  Array.isArray(value) && value.length > 0 && value.length <= maxQuestions &&
  value.every((one) => typeof one === "string" && one.length <= longestQuestion)

export const liveResponses = ({ api, counters, log, settings }: SiteServices) => {
  const open = new Tally<string>()
  return async ({ request }: SiteRequest, principal: Principal): Promise<Response> => {
    const questions: unknown = await readJsonBody(request)
    if (!isQuestions(questions)) {
      return errorResponse(400, "Invalid", `Expected a list of 1 to ${maxQuestions} paths below /api/v1/.`)
    }
    const share = shareOf(principal)
    if (!admitsPrincipal(open, share, settings().http.maxStreams)) {
      counters.event_streams_refused_total++
      log.about(principal.name, "warning", "dashboard refused: too many", {
        caller: principal.name,
        limit: "http.max_streams"
      }, harmlessLimit)
      const count = principal.tenant === undefined ? open.total : "Many"
      const message =
        `${count} dashboards are open already, and ${principal.name} has no further share (http.max_streams).`
      return errorResponse(503, "Busy", message, { "retry-after": "5" })
    }
    open.add(share.name, 1)
    counters.event_streams_opened_total++
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>()
    const writer = writable.getWriter()
    const ending = new AbortController()
    const { signal } = ending
    // The stream only ends by an error: its reader has cancelled it, or a request has failed.
    void writer.closed.catch(() => {
      open.add(share.name, -1)
      ending.abort()
    })
    for (const [index, path] of questions.entries()) {
      const ask = () => api(new Request(`http://localhost/api/v1/${path}`), principal)
      const send: Send = (status, json) =>
        writer.write(Buffer.from(`data: {"question":${index},"status":${status},"body":${json}}\n\n`))
      const question = { ask, send, isFigure: figures.test(path), offset: index * staggerMillis }
      void repeat(question, signal).catch((error) => writer.abort(error))
    }
    return streamResponse(readable, "text/event-stream")
  }
}

const tooLong = JSON.stringify({ message: "The names in this list are too long for the page. Use the search." })

type Send = (status: number, json: string) => Promise<void>

interface Question {
  readonly ask: () => Promise<Response>
  readonly send: Send
  readonly isFigure: boolean
  /** Its distance from the beats, on which all requests of a page are repeated. */
  readonly offset: number
}

const repeat = async ({ ask, isFigure, offset, send }: Question, signal: AbortSignal): Promise<void> => {
  await sleep(offset)
  let changedAt = performance.now()
  // One slow response says little: the code may be new to the compiler, or the machine busy.
  for (let sent = "", tookBefore = 0; !signal.aborted;) {
    const begun = performance.now()
    const response = await ask()
    const type = response.headers.get("content-type") ?? ""
    if (type.startsWith("text/event-stream") && response.body !== null) return passOn(response.body, send, signal)
    const text = await response.text()
    const took = performance.now() - begun
    if (!type.includes("json")) return send(406, JSON.stringify({ message: "This response is not JSON." }))
    const [status, json] = text.length > longestResponse ? [406, tooLong] : [response.status, text]
    if (json !== sent && !isFigure) changedAt = begun
    if (json !== sent) await send(status, sent = json)
    const rest = Math.min(isFigure ? longestPause : longestRest, (begun - changedAt) * restShare)
    const pause = Math.max(shortestPause, rest, Math.min(longestPause, Math.min(took, tookBefore) * pauseFactor))
    tookBefore = took
    await sleep(untilNextRound(performance.now(), pause - pause % shortestPause) + offset, undefined, { ref: false })
  }
}

/** Sends the events of a response that is a stream itself. */
const passOn = async (events: ReadableStream<Uint8Array>, send: Send, signal: AbortSignal): Promise<void> => {
  const reader = events.getReader()
  if (signal.aborted) return reader.cancel()
  signal.addEventListener("abort", () => void reader.cancel().catch(() => {}))
  const decoder = new TextDecoder()
  for (let rest = "", part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + decoder.decode(part.value, { stream: true })).split("\n")
    rest = lines.pop() ?? ""
    const data = lines.filter((line) => line.startsWith("data: ")).map((line) => line.slice("data: ".length))
    if (data.length > 0) await send(200, `[${data.join(",")}]`)
    await sleep(shortestPause / 10)
  }
}
