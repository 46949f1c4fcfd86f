// Decides for each status of HTTP whether a value, the settings or the moment is to blame.
import type { Verdict } from "../Sink.ts"

export interface HttpResponse {
  /** The address of the request. */
  readonly url: string
  readonly status: number
  readonly headers: Headers
  /** The beginning of the body. It is empty after a success. */
  readonly text: string
}

/** Undefined: the service has taken the results. */
export type ClassifyResponse = (response: HttpResponse) => Verdict | undefined

/** The credentials, the address, the method or a header is wrong, so no result would be taken. */
const wrongRequest: ReadonlySet<number> = new Set([
  ...[401, 402, 403, 404, 405, 406, 407, 410, 411, 415, 417, 421, 426, 428, 501, 505, 511]
])
const tryLater: ReadonlySet<number> = new Set([408, 423, 425, 429])

const classifyStatus: ClassifyResponse = ({ status, text }) => {
  if (status < 300) return undefined
  // Servers have no status of its own for http:// at a port of TLS.
  if (status === 400 && /HTTP request .*to (?:an )?HTTPS|plain HTTP to an SSL/.test(text)) return "setting"
  if (status < 400 || wrongRequest.has(status)) return "setting"
  return status >= 500 || tryLater.has(status) ? "passing" : "data"
}

/** ClickHouse gives the status 500 to some bad values and 400 to some bad statements, so its own codes count. */
const clickHouse: ReadonlyArray<readonly [Verdict, codes: ReadonlyArray<number>]> = [
  // It cannot parse or convert a text, date, number, list, UUID or address, or a constraint is violated.
  ["data", [6, 25, 26, 27, 32, 33, 38, 41, 53, 69, 70, 72, 128, 130, 131, 190, 321, 349, 376, 407, 441, 467, 469]],
  ["data", [117, 563, 632, 675, 676, 691]],
  // Old versions use these codes for an unknown member of an Enum.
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
export const webClassifier = (values: { readonly inUrl: boolean; readonly inHeaders: boolean }): ClassifyResponse => {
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

/**
 * InfluxDB has no codes of its own, and responds with 400 also if `url` lacks the database. Version 2 responds to a
 * wrong path with its web page.
 */
export const classifyInflux: ClassifyResponse = (response) => {
  const { headers, status, text } = response
  if (status === 200 && headers.get("content-type")?.startsWith("text/html") === true) return "setting"
  const isAboutPoints = /partial write|unable to parse|field type conflict|max key length/.test(text)
  if (isAboutPoints && (status === 400 || status === 422 || status === 500)) return "data"
  const isAboutUrl = /database|bucket|\borg|precision|consistency|parameter/i.test(text)
  return status === 400 && isAboutUrl ? "doubtful" : classifyStatus(response)
}
