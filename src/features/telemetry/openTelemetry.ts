// Reads the variables of OpenTelemetry (OTEL_*), which name a collector. The names and values are those of its
// specification. Two defaults differ. Without a sampler, a message is traced only if its publisher asks for that. The
// service is called "emqttd".
import { type Environment, processEnvironment } from "../../config/environment.ts"

export const samplers = [
  "always_on",
  "always_off",
  "traceidratio",
  "parentbased_always_on",
  "parentbased_always_off",
  "parentbased_traceidratio"
] as const
export type Sampler = (typeof samplers)[number]

export interface OpenTelemetrySettings {
  /** The variables with their defaults. */
  readonly variables: Readonly<Record<string, string>>
  readonly format: "protobuf" | "json"
  /** The longest wait for the collector's response to one request. */
  readonly timeoutMillis: { readonly metrics: number; readonly traces: number }
  readonly traces: {
    readonly isOn: boolean
    readonly sampler: Sampler
    /** The share of messages that get a trace, from 0 to 1. */
    readonly ratio: number
    /** The highest number of spans in `everyMillis`. */
    readonly most: number
    readonly everyMillis: number
  }
  /** One line for each value that is not valid. The default counts instead. */
  readonly errors: ReadonlyArray<string>
}

const defaults: Readonly<Record<string, string>> = {
  OTEL_METRICS_EXPORTER: "otlp",
  OTEL_TRACES_EXPORTER: "otlp",
  OTEL_METRIC_EXPORT_INTERVAL: "60000",
  OTEL_BSP_SCHEDULE_DELAY: "5000",
  OTEL_BSP_MAX_QUEUE_SIZE: "2048",
  OTEL_TRACES_SAMPLER: "parentbased_always_off",
  OTEL_TRACES_SAMPLER_ARG: "1",
  OTEL_EXPORTER_OTLP_PROTOCOL: "http/protobuf"
}

const longestTimer = 2 ** 31 - 1

const endpoints = ["", "_METRICS", "_TRACES"].map((signal) => `OTEL_EXPORTER_OTLP${signal}_ENDPOINT`)

/** Returns undefined if no collector is named, or if OTEL_SDK_DISABLED is true. */
export const openTelemetrySettings = (
  environment: Environment = processEnvironment()
): OpenTelemetrySettings | undefined => {
  // An empty variable counts as one that is not set.
  const given = Object.fromEntries(
    Object.entries(environment).filter((pair): pair is [string, string] =>
      pair[0].startsWith("OTEL_") && pair[1] !== undefined && pair[1] !== ""
    )
  )
  if (given["OTEL_SDK_DISABLED"]?.toLowerCase() === "true") return undefined
  if (endpoints.every((name) => given[name] === undefined)) return undefined
  const variables: Record<string, string> = { ...defaults, ...given }
  const errors: Array<string> = []
  const valid = <A>(name: string, expected: string, read: (value: string) => A | undefined): A => {
    const found = read(variables[name] ?? "")
    if (found !== undefined) return found
    errors.push(`${name}: expected ${expected}`)
    variables[name] = defaults[name] ?? ""
    return read(variables[name]) as A
  }
  for (const name of endpoints) {
    if (given[name] === undefined || /^https?:$/.test(URL.parse(given[name])?.protocol ?? "")) continue
    errors.push(`${name}: expected a URL such as http://localhost:4318`)
    delete variables[name]
  }
  if (
    given["OTEL_SERVICE_NAME"] === undefined &&
    !/(?:^|,)\s*service\.name=/.test(given["OTEL_RESOURCE_ATTRIBUTES"] ?? "")
  ) {
    variables["OTEL_SERVICE_NAME"] = "emqttd"
  }
  const count = (value: string): number | undefined => /^[1-9]\d{0,8}$/.test(value) ? Number(value) : undefined
  valid("OTEL_METRIC_EXPORT_INTERVAL", "milliseconds", count)
  const sampler = valid("OTEL_TRACES_SAMPLER", samplers.join(", "), (value) => samplers.find((one) => one === value))
  /** The first variable that is set counts. 0 means no limit. */
  const timeoutOf = (...names: ReadonlyArray<string>): number => {
    for (const name of names) {
      const value = variables[name]
      if (value === undefined) continue
      if (value === "0" || count(value) !== undefined) return count(value) ?? longestTimer
      errors.push(`${name}: expected milliseconds`)
      delete variables[name]
    }
    return 10_000
  }
  const settings = {
    timeoutMillis: {
      metrics: timeoutOf(
        "OTEL_EXPORTER_OTLP_METRICS_TIMEOUT",
        "OTEL_EXPORTER_OTLP_TIMEOUT",
        "OTEL_METRIC_EXPORT_TIMEOUT"
      ),
      traces: timeoutOf("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", "OTEL_EXPORTER_OTLP_TIMEOUT", "OTEL_BSP_EXPORT_TIMEOUT")
    },
    format: valid("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf or http/json", (value) => formats.get(value)),
    traces: {
      isOn: variables["OTEL_TRACES_EXPORTER"] === "otlp" &&
        (variables["OTEL_EXPORTER_OTLP_ENDPOINT"] ?? variables["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"]) !== undefined,
      sampler,
      ratio: valid("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1", ratioOf),
      most: valid("OTEL_BSP_MAX_QUEUE_SIZE", "a number of spans", count),
      everyMillis: valid("OTEL_BSP_SCHEDULE_DELAY", "milliseconds", count)
    }
  }
  return { ...settings, variables, errors }
}

const formats: ReadonlyMap<string, "protobuf" | "json"> = new Map([["http/protobuf", "protobuf"], [
  "http/json",
  "json"
]])

const ratioOf = (value: string): number | undefined =>
  /^(?:0|1|0?\.\d+|1\.0+|0\.0+)$/.test(value) ? Number(value) : undefined
