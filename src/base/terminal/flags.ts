// The kinds of flags and arguments that the commands share. One that is left out has the value undefined.
import { Effect, Option } from "effect"
import { Argument, Flag } from "effect/cli"
import { parseDuration } from "../std/Quantity.ts"
import { ExitCode, type ExitWith, exitWith } from "./Exit.ts"

export const optional = <A>(flag: Flag.Flag<A>, description: string): Flag.Flag<A | undefined> =>
  flag.pipe(Flag.withDescription(description), Flag.optional, Flag.map(Option.getOrUndefined))

export const textFlag = (name: string, metavar: string, description: string) =>
  optional(Flag.withMetavar(Flag.String(name), metavar), description)

export const tenantFlag = (description: string) => textFlag("tenant", "TENANT", description)
export const onlyTenant = tenantFlag("Only those of this tenant")
export const tenantOfClient = tenantFlag("The tenant of the client")

export const requiredFlag = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description))

export const numberFlag = (name: string, metavar: string, description: string) =>
  optional(Flag.withMetavar(Flag.Int(name), metavar), description)

export const choiceFlag = <const Words extends ReadonlyArray<string>>(
  name: string,
  words: Words,
  description: string
) => optional(Flag.Literals(name, words), description)

export const switchFlag = (name: string, description: string) =>
  Flag.Boolean(name).pipe(Flag.withDescription(description), Flag.withDefault(false))

export const qosFlag = (description: string) =>
  Flag.Literals("qos", ["0", "1", "2"]).pipe(
    Flag.withMetavar("N"),
    Flag.withDescription(description),
    Flag.withDefault("0" as const)
  )

export const sortFlag = <const Sorts extends ReadonlyArray<string>>(sorts: Sorts) =>
  choiceFlag("sort", sorts, `Sort by this field (default: ${sorts[0]})`)

/** All long lists of `emqttd ctl` have these flags. They have the names of the query parameters. */
export const listFlags = {
  limit: numberFlag("limit", "N", "Show at most this many entries (default 1,000, at most 10,000)"),
  after: textFlag("after", "CURSOR", "Show the next page. The last line of a page, or `next` in JSON, has the value"),
  order: choiceFlag("order", ["asc", "desc"], "Show the lowest or the highest entries first (default: asc)"),
  prefix: textFlag("prefix", "TEXT", "Show only entries whose name begins with this text"),
  search: textFlag("search", "TEXT", "Show only entries whose name contains this text, or fits a pattern with *")
}

export const csvFlags = {
  bom: switchFlag("bom", "Begin with a byte order mark, so that Excel recognizes UTF-8"),
  separator: choiceFlag("separator", ["comma", "semicolon"], "Separate columns by this (default: comma)")
}

/** Names one thing, such as a client. An empty name is wrong usage: it usually is a variable that a script has not set. */
export const namedArgument = (name: string, description: string) =>
  Argument.String(name).pipe(
    Argument.withDescription(description),
    Argument.filter((value) => value !== "", () => `<${name}> is empty`)
  )

export const optionalArgument = (name: string, description: string) =>
  Argument.String(name).pipe(
    Argument.withDescription(description),
    Argument.optional,
    Argument.map(Option.getOrUndefined)
  )

/** Reads the value of --for as milliseconds. Null means for ever. */
export const readLifetime = (text: string | undefined, examples: string): Effect.Effect<number | null, ExitWith> => {
  const milliseconds = text === undefined ? Infinity : parseDuration(text)
  return milliseconds === undefined || milliseconds === 0
    ? exitWith(ExitCode.Usage, [`emqttd: --for ${text}: expected a duration, as in ${examples}`])
    : Effect.succeed(milliseconds === Infinity ? null : milliseconds)
}
