// Reads the query parameters of the endpoints below /api/v5.
// A parameter that EMQX documents is applied or refused. If a filter were ignored, a script would act on more entries
// than it has asked for.
import { Effect } from "effect"
import { latestTime } from "../../../access/latestTime.ts"
import { EmqxError } from "./EmqxRoute.ts"

export const invalidParameter = (message: string): EmqxError =>
  new EmqxError({ status: 400, code: "INVALID_PARAMETER", message })

/** The start of a value, for a message. */
export const quoted = (value: string | number): string =>
  JSON.stringify(typeof value === "string" && value.length > 100 ? `${value.slice(0, 100)}…` : value)

export const textParameter = (query: URLSearchParams, name: string): Effect.Effect<string | undefined, EmqxError> => {
  const [value, ...more] = query.getAll(name)
  return more.length > 0 ? invalidParameter(`The parameter ${name} can have only one value.`) : Effect.succeed(value)
}

export const choiceParameter = <const A extends string>(
  query: URLSearchParams,
  name: string,
  choices: ReadonlyArray<A>
): Effect.Effect<A | undefined, EmqxError> =>
  Effect.flatMap(textParameter(query, name), (value) => {
    const choice = choices.find((one) => one === value?.toLowerCase())
    return value === undefined || choice !== undefined
      ? Effect.succeed(choice)
      : invalidParameter(`${name}: expected ${choices.join(" or ")}, not ${quoted(value)}.`)
  })

export const booleanParameter = (query: URLSearchParams, name: string): Effect.Effect<boolean | undefined, EmqxError> =>
  Effect.map(choiceParameter(query, name, ["true", "false"]), (value) => value && value === "true")

/** Returns ms since 1970. */
export const timeParameter = (query: URLSearchParams, name: string): Effect.Effect<number | undefined, EmqxError> =>
  Effect.flatMap(textParameter(query, name), (value) => {
    // The + of a time zone becomes a space if the HTTP client does not encode it.
    const at = value === undefined ? undefined : timeOf(value.replace(/ (?=\d\d:\d\d$)/, "+"), 1)
    return value === undefined || at !== undefined ? Effect.succeed(at) : invalidParameter(
      `${name}: expected ms since 1970 or a time such as 2030-01-31T12:00:00Z, not ${quoted(value)}.`
    )
  })

/** `reason` says why the broker cannot apply these parameters. */
export const refuseParameters = (
  query: URLSearchParams,
  names: ReadonlyArray<string>,
  reason: string
): Effect.Effect<void, EmqxError> => {
  const name = names.find((one) => query.has(one))
  return name === undefined ? Effect.void : invalidParameter(`The parameter ${name} is not supported: ${reason}.`)
}

export const refuseNamespace = (query: URLSearchParams): Effect.Effect<void, EmqxError> =>
  refuseParameters(query, ["ns"], "the broker has no namespaces")

const rfc3339 = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[+-]\d\d:?\d\d)?)?$/i

/**
 * EMQX takes a time as RFC 3339, or as a number of seconds or ms since 1970. `unitMillis` is the unit of that number. A
 * time without a zone is in UTC. Returns ms since 1970, or undefined if this is no time from 1970 to 9999.
 */
export const timeOf = (time: string | number, unitMillis: number): number | undefined => {
  const at = typeof time === "number" || /^\d{1,16}$/.test(time) ? Number(time) * unitMillis : parsedTime(time)
  return at >= 0 && at <= latestTime ? at : undefined
}

const parsedTime = (text: string): number => {
  const [, day, time = "00:00", zone = "Z"] = rfc3339.exec(text) ?? []
  // Date.parse turns February 30 into a day of March.
  if (day === undefined || new Date(day).getUTCDate() !== Number(day.slice(8))) return Number.NaN
  return Date.parse(`${day}T${time}${zone.toUpperCase().replace(/(\d\d)(\d\d)$/, "$1:$2")}`)
}
