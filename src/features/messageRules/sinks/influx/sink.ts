// Writes results as lines of InfluxDB's protocol, which other databases for time series read too. Each line has a time.
// So a line that is written twice, as after a partial write, replaces itself.
import { Effect, Result } from "effect"
import { sumOf } from "../../../../base/std/collections.ts"
import { databaseOf } from "../../../../config/database/databaseOf.ts"
import { headersOf } from "../../../../config/webSecrets.ts"
import { type Envelope, templateFields } from "../../Envelope.ts"
import { failingWriter, type OpenSink, wrongSetting } from "../../Sink.ts"
import { needsUrl, reach } from "../reach.ts"
import { type ClassifyResponse, classifyStatus, type HttpSend, openHttp, probeHttp } from "../sendHttp.ts"
import { Unfit, writeFitting } from "../writeFitting.ts"
import { lineOf, parseLine, type Point, pointFor, precisionOf } from "./lineProtocol.ts"

interface PointOfResult extends Point {
  readonly id: string
}

const maxSeries = 10_000
/** Longer lines are not remembered, so that a client cannot fill the memory. */
const longestRemembered = 1_000

const keyOf = ({ series, time }: Point): string => `${series} ${time}`

/** Points with different fields are merged, and equal ones lose nothing. */
const clash = (one: PointOfResult, other: PointOfResult | undefined): boolean =>
  other !== undefined && other.id !== one.id && other.time === one.time &&
  [...one.fields].some(([key, value]) => (other.fields.get(key) ?? value) !== value)

const refusal = "another point has the same tags and time, and InfluxDB keeps only one. Use a time in nanoseconds"

/**
 * InfluxDB keeps one point for each series and time, and reports success for all. This class finds the points that
 * would replace each other. It remembers a limited number of series.
 */
class PointClashes {
  /** The last written point of each series. */
  private readonly last = new Map<string, PointOfResult>()

  /** Returns a function that throws Unfit for a point of this batch that would be lost, or replace a remembered one. */
  checker(batch: ReadonlyArray<PointOfResult>): (point: PointOfResult) => PointOfResult {
    const kept = new Map(batch.map((point) => [keyOf(point), point]))
    return (point) => {
      if (clash(point, kept.get(keyOf(point))) || clash(point, this.last.get(point.series))) throw new Unfit(refusal)
      return point
    }
  }

  remember(written: ReadonlyArray<PointOfResult>): void {
    for (const point of written) {
      const length = point.series.length + sumOf(point.fields, ([key, value]) => key.length + value.length)
      if (this.last.size >= maxSeries && !this.last.has(point.series)) this.last.clear()
      if (length <= longestRemembered) this.last.set(point.series, point)
    }
  }
}

let lastTimestamp = 0n
const timestamps = new WeakMap<Envelope, bigint>()

/** The time in nanoseconds for a result without one. The server would give all lines of a request the same. */
const timestampOf = (result: Envelope): bigint => {
  const known = timestamps.get(result)
  if (known !== undefined) return known
  const now = BigInt(Date.now()) * 1_000_000n
  // The clock may have been set back.
  lastTimestamp = now > lastTimestamp || lastTimestamp - now > 1_000_000_000n ? now : lastTimestamp + 1n
  timestamps.set(result, lastTimestamp)
  return lastTimestamp
}

/** Two results with these times are different readings. With a time of the device, the second may be a correction. */
const brokerTimes: ReadonlySet<string> = new Set(["timestamp", "publish_received_at"])

/**
 * InfluxDB has no codes of its own, and responds with 400 also if `url` lacks the database. Version 2 responds to a
 * wrong path with its web page.
 */
const classifyInflux: ClassifyResponse = (response) => {
  const { headers, status, text } = response
  if (status === 200 && headers.get("content-type")?.startsWith("text/html") === true) return "setting"
  const isAboutPoints = /partial write|unable to parse|field type conflict|max key length/.test(text)
  if (isAboutPoints && (status === 400 || status === 422 || status === 500)) return "data"
  const isAboutUrl = /database|bucket|\borg|precision|consistency|parameter/i.test(text)
  return status === 400 && isAboutUrl ? "doubtful" : classifyStatus(response)
}

export const openSink: OpenSink = Effect.fnUntraced(function* (settings) {
  yield* needsUrl(settings)
  const name = `sinks.${settings.name}`
  const send = yield* openHttp(settings, classifyInflux)
  const headers = headersOf(settings)
  const hasCredentials = headers.some(([key]) => key.toLowerCase() === "authorization")
  const validUrl = Effect.mapError(Effect.fromResult(databaseOf("influx", name, settings)), wrongSetting)
  const requestOf = (url: string, body: string) =>
    Effect.map(Effect.andThen(validUrl, reach(settings)), ({ password }): HttpSend => ({
      url,
      headers: [
        ["content-type", "text/plain; charset=utf-8"],
        ...(password === "" || hasCredentials ? [] : [["authorization", `Token ${password}`] as const]),
        ...headers
      ],
      body
    }))
  return {
    // The server checks token and bucket first. Then some versions respond with 400, because there is no line.
    probe: Effect.flatMap(
      requestOf(settings.url, ""),
      (empty) => Effect.map(probeHttp(settings, empty, (status) => status > 400), ({ text }) => text)
    ),
    writer: (template) =>
      Result.map(parseLine(template), (line) => {
        const precision = precisionOf(settings.url, line.time !== undefined)
        if (precision === undefined) {
          return failingWriter(`${name}: precision in url must be ns, us, ms or s`)
        }
        const clashes = new PointClashes()
        const remembers = brokerTimes.has(line.time?.paths[0]?.join(".") ?? "")
        const pointOf = (result: Envelope): PointOfResult => {
          const point = pointFor(line, templateFields(result), precision)
          return { ...point, id: result.id, time: point.time ?? timestampOf(result) / precision.nanoseconds }
        }
        const post = Effect.fnUntraced(function* (points: ReadonlyArray<PointOfResult>) {
          yield* send(yield* requestOf(precision.url, points.map(lineOf).join("\n")))
          if (remembers) clashes.remember(points)
        })
        return {
          adviceIfAllRefused: "check url and template",
          write: (results) =>
            writeFitting(
              name,
              results,
              pointOf,
              (points) => writeFitting(name, points, clashes.checker(points), post)
            )
        }
      })
  }
})
