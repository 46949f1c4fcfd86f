// The flags that all long lists of `emqttd ctl` share. They have the names of the query parameters in admin/pages.ts.
import { Option } from "effect"
import { Flag } from "effect/cli"

export const textFlag = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), Flag.optional)

export const numberFlag = (name: string, metavar: string, description: string) =>
  Flag.Int(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), Flag.optional)

export const sortFlag = <const Sorts extends ReadonlyArray<string>>(sorts: Sorts) =>
  Flag.Literals("sort", sorts).pipe(Flag.withDescription(`Sort by this field (default: ${sorts[0]})`), Flag.optional)

export const listFlags = {
  limit: numberFlag("limit", "N", "Show at most this many entries (default 1,000, at most 10,000)"),
  after: textFlag("after", "CURSOR", "Show the next page. The last line of a page, or `next` in JSON, has the value"),
  order: Flag.Literals("order", ["asc", "desc"]).pipe(
    Flag.withDescription("Show the lowest or the highest entries first (default: asc)"),
    Flag.optional
  ),
  prefix: textFlag("prefix", "TEXT", "Show only entries whose name begins with this text"),
  search: textFlag("search", "TEXT", "Show only entries whose name contains this text")
}

type Given<Flags> = {
  readonly [Name in keyof Flags]: Flags[Name] extends Option.Option<infer Value> ? Value | undefined : Flags[Name]
}

/** Replaces the options by their values, or undefined. */
export const given = <Flags extends object>(flags: Flags): Given<Flags> =>
  Object.fromEntries(
    Object.entries(flags).map(([name, value]) => [name, Option.isOption(value) ? Option.getOrUndefined(value) : value])
  ) as Given<Flags>
