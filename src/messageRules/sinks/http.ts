// Sends results to a web service: a request for each, or one request with a list of them. Placeholders may stand in the
// address, in headers and in the body. Invariant: a value cannot break out of its placeholder, whatever it contains.
import { Effect } from "effect"
import { type Envelope, templateFields } from "../Envelope.ts"
import { type OpenSink, SinkFailed } from "../Sink.ts"
import { jsonOf, textOf, type Value } from "../sql/Value.ts"
import { filled, filledText, isJsonTemplate, parseTemplate, type Template } from "../template.ts"
import { eachAlone } from "./eachResult.ts"
import { needsUrl } from "./reach.ts"
import { headersOf, openHttp } from "./sendHttp.ts"

/** A line end would begin another header. Some other characters are not allowed in headers either. */
const inHeader = (value: Value): string =>
  textOf(value).replace(/[^\x20-\x7e]/g, (found) => encodeURIComponent(found.toWellFormed()))

const inUrl = (value: Value): string => encodeURIComponent(textOf(value).toWellFormed())

/** Clients and servers resolve "." and ".." in a path, even if they are escaped. */
const leavesPath = (url: string): boolean => /^[^?#]*\/\.\.?(?:[/?#]|$)/.test(url)

const partsOf = (text: string, where: string): Effect.Effect<Template, SinkFailed> => {
  const parsed = parseTemplate(text)
  return typeof parsed === "string"
    ? Effect.fail(new SinkFailed({ trouble: "setting", message: `${where}: ${parsed}` }))
    : Effect.succeed(parsed)
}

export const openSink: OpenSink = (settings) =>
  Effect.gen(function* () {
    yield* needsUrl(settings)
    const table = `sinks.${settings.name}`
    const url = yield* partsOf(settings.url, `${table}.url`)
    if (url.paths.length > 0 && !/^\w+:\/\/[^/?]+[/?]/.test(url.texts[0] ?? "")) {
      return yield* new SinkFailed({ trouble: "setting", message: `${table}.url: the host cannot have placeholders` })
    }
    const headers = yield* Effect.forEach(headersOf(settings), ([name, value]) =>
      Effect.map(partsOf(value, `${table}.headers`), (parsed) => [name, parsed] as const))
    const hasPlaceholders = url.paths.length > 0 || headers.some(([, { paths }]) =>
      paths.length > 0
    )
    if (settings.body !== "single" && hasPlaceholders) {
      const message = `${table}: url and headers can have placeholders only with body = "single"`
      return yield* new SinkFailed({ trouble: "setting", message })
    }
    const send = yield* openHttp(settings)
    const hasType = headers.some(([name]) => name.toLowerCase() === "content-type")
    return {
      writer: (template) => {
        const body = parseTemplate(template)
        if (typeof body === "string") return body
        const isWhole = template === "" || template.trim() === "${.}"
        const isJson = isWhole || isJsonTemplate(body)
        const bodyOf = (result: Envelope): string =>
          isWhole ? jsonOf(result.fields) : filledText(body, templateFields(result))
        const request = (result: Envelope, text: string) => {
          const fields = templateFields(result)
          const address = filled(url, fields, inUrl)
          if (url.paths.length > 0 && leavesPath(address)) {
            return Effect.fail(new SinkFailed({ trouble: "data", message: `${table}: a value in url is "." or ".."` }))
          }
          return send({
            url: address,
            headers: [
              ...(hasType ? [] : [
                [
                  "content-type",
                  isJson || settings.body === "list" ? "application/json" : "text/plain; charset=utf-8"
                ] as const
              ]),
              ...headers.map(([name, value]) => [name, filled(value, fields, inHeader)] as const)
            ],
            body: text
          })
        }
        return {
          write: (results) => {
            const [first] = results
            if (settings.body === "single" || first === undefined) {
              return eachAlone(results, (result) => request(result, bodyOf(result)))
            }
            const bodies = results.map(bodyOf)
            return request(
              first,
              settings.body === "list"
                ? `[${bodies.map((one) => isJson ? one : jsonOf(one)).join(",")}]`
                : bodies.map((one) => `${one.replace(/[\r\n]+/g, " ")}\n`).join("")
            )
          }
        }
      }
    }
  })
