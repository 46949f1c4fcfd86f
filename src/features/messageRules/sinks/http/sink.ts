// Sends results to a web service: a request for each, or one request with a list of them. Placeholders may stand in the
// address, in headers and in the body. A value cannot break out of its placeholder, whatever it contains.
import { Effect, Result } from "effect"
import { headersOf } from "../../../../config/webSecrets.ts"
import { type Envelope, fieldsJson, templateFields } from "../../Envelope.ts"
import { type DoubtfulFinding, type OpenSink, type SinkFailed, type Verdict, wrongSetting } from "../../Sink.ts"
import { jsonOf } from "../../sql/Value.ts"
import { isJsonTemplate, parseTemplate, type Template } from "../../template.ts"
import { plainOrJson } from "../filledRaw.ts"
import { needsUrl } from "../reach.ts"
import {
  type ClassifyResponse,
  classifyStatus,
  type HttpResponse,
  type HttpSend,
  openHttp,
  probeHttp
} from "../sendHttp.ts"
import { eachAlone, writeFitting } from "../writeFitting.ts"
import { asOneField, bodyWriter, filledHeader, filledUrl, isForm } from "./httpTemplates.ts"

const partsOf = (text: string, where: string): Effect.Effect<Template, SinkFailed> =>
  Effect.mapError(Effect.fromResult(parseTemplate(text)), ({ message }) => wrongSetting(`${where}: ${message}`))

/** ClickHouse gives the status 500 to some bad values and 400 to some bad statements, so its own codes count. */
const clickHouse: ReadonlyArray<readonly [Verdict, codes: ReadonlyArray<number>]> = [
  // It cannot parse or convert a text, date, number, list, UUID or address, or a constraint is violated.
  ["data", [6, 25, 26, 27, 32, 33, 38, 41, 53, 69, 70, 72, 128, 130, 131, 190, 321, 349, 376, 407, 441, 467, 469]],
  ["data", [117, 563, 632, 675, 676, 691]],
  // Some versions of ClickHouse use these codes for an unknown member of an Enum.
  ["doubtful", [36, 49]],
  // A column, table, database, format, setting or user is unknown, or the syntax is wrong, or a right is missing.
  ["setting", [16, 47, 60, 62, 73, 81, 115, 164, 192, 193, 194, 195, 497, 516]]
]

const classifyClickHouse = ({ headers, text }: HttpResponse): Verdict | undefined => {
  const code = headers.get("x-clickhouse-exception-code") ?? /^Code: (\d+)[.,] .*DB::/.exec(text)?.[1]
  return clickHouse.find(([, codes]) => codes.includes(Number(code)))?.[0]
}

/** After a success, this many responses "not found" are believed at once. More may mean that the service has moved. */
const believedInARow = 3

/** `values` says where the request has placeholders. A service may refuse one device there, and know all others. */
const webClassifier = (values: { readonly inUrl: boolean; readonly inHeaders: boolean }): ClassifyResponse => {
  let believed = 0
  let lastTaken = ""
  return (response) => {
    const { status, url } = response
    const verdict = classifyStatus(response)
    if (verdict === undefined) {
      believed = believedInARow
      lastTaken = url
      return undefined
    }
    const ofClickHouse = classifyClickHouse(response)
    if (ofClickHouse !== undefined) return ofClickHouse
    if ((status === 404 || status === 410) && values.inUrl) {
      if (url === lastTaken) believed = 0
      return believed-- > 0 ? "data" : "doubtful"
    }
    return (status === 401 || status === 403) && (values.inUrl || values.inHeaders) ? "doubtful" : verdict
  }
}

/** A service that takes only POST should refuse HEAD with 405 or 501, but many use another status. */
const findingOf = ({ status, text }: { readonly status: number; readonly text: string }): string | DoubtfulFinding =>
  status < 300 || status === 405 || status === 501 ? text : {
    text,
    advice: `Check ${status === 404 || status === 410 ? "the path in url" : "url and headers"}. ` +
      "The test uses the method HEAD, which some services refuse although they take results."
  }

export const openSink: OpenSink = Effect.fnUntraced(function* (settings) {
  yield* needsUrl(settings)
  const table = `sinks.${settings.name}`
  const url = yield* partsOf(settings.url, `${table}.url`)
  if (url.paths.length > 0 && !/^\w+:\/\/[^/?]+[/?]/.test(url.texts[0] ?? "")) {
    return yield* wrongSetting(`${table}.url: the host cannot have placeholders`)
  }
  const headers = yield* Effect.forEach(
    headersOf(settings),
    ([name, value]) => Effect.map(partsOf(value, `${table}.headers`), (parsed) => [name, parsed] as const)
  )
  const hasPlaceholders = url.paths.length > 0 || headers.some(([, { paths }]) => paths.length > 0)
  if (settings.body !== "single" && hasPlaceholders) {
    return yield* wrongSetting(`${table}: url and headers can have placeholders only with body = "single"`)
  }
  // `${id}` names no device, so it cannot be the reason for a refusal.
  const isOwn = ({ paths }: Template) => paths.some((path) => path.join(".") !== "id")
  const send = yield* openHttp(
    settings,
    webClassifier({ inUrl: url.paths.length > 0, inHeaders: headers.some(([, value]) => isOwn(value)) })
  )
  const contentType = headers.find(([name]) => name.toLowerCase() === "content-type")?.[1].texts.join("")
  const empty: HttpSend = {
    url: url.texts.join("test"),
    headers: headers.map(([name, { texts }]) => [name, texts.join("test")])
  }
  return {
    probe: Effect.map(probeHttp(settings, empty, (status) => status === 401 && !hasPlaceholders), findingOf),
    writer: (template) =>
      Result.map(parseTemplate(template), (body) => {
        const isWhole = template === "" || template.trim() === "${.}"
        const isJson = isWhole || isJsonTemplate(body)
        const fill = bodyWriter(body, contentType ?? "", settings.body === "lines")
        const bodyOf = (result: Envelope): string | Buffer => {
          if (isWhole) return fieldsJson(result)
          if (settings.body !== "list") return fill(templateFields(result))
          const text = plainOrJson(body, templateFields(result))
          return isJson ? text : jsonOf(text)
        }
        const typeOf = (content: string | Buffer): string => {
          if (isJson || settings.body === "list") return "application/json"
          return typeof content === "string" ? "text/plain; charset=utf-8" : "application/octet-stream"
        }
        const requestOf = (content: string | Buffer, fields = {}): HttpSend => ({
          url: filledUrl(url, fields),
          headers: [
            ...(contentType === undefined ? [["content-type", typeOf(content)] as const] : []),
            ...headers.map(([name, value]) => [name, filledHeader(value, fields)] as const)
          ],
          body: isJson && isForm(contentType ?? "") ? asOneField(content.toString()) : content
        })
        const ownRequest = (result: Envelope) => requestOf(bodyOf(result), templateFields(result))
        const joined = (bodies: ReadonlyArray<string | Buffer>) =>
          settings.body === "list" ? `[${bodies.join(",")}]` : `${bodies.join("\n")}\n`
        return {
          adviceIfAllRefused: "check url, headers and template",
          write: (results) =>
            settings.body === "single"
              ? writeFitting(table, results, ownRequest, (requests) => eachAlone(requests, send))
              : writeFitting(table, results, bodyOf, (bodies) => send(requestOf(joined(bodies))))
        }
      })
  }
})
