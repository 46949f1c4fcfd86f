// `[streams.<name>]`: the history of topics.
import { validateTopicFilter } from "../../mqtt/Topic.ts"
import { duration, integer, size, textList, trueOrFalse } from "../settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../table.ts"

export const isPlainFilter = (text: string): boolean =>
  validateTopicFilter(text) && !/^\$(share|queue|local|stream|s)\//.test(text)

export const plainFilters = textList(
  `topic filters such as "sensors/#", without a prefix such as $share/`,
  isPlainFilter
)

const fields = {
  filters: setting("filters", "Filters", plainFilters, ["sensors/#"], "required")`
    The topic filters of the messages that the stream keeps. Required.`,
  isPerTenant: setting("per_tenant", "One history for each tenant", trueOrFalse, false)`
    Keeps a separate history for each tenant. The filters are then topics as tenants see them, and all limits apply to
    each tenant. Tenants can read only such streams.`,
  maxAgeMillis: setting("max_age", "Maximum age", duration("1s", "3650d", "never"), "7d")`
    How long the stream keeps a message, {range}. With "never", only max_bytes limits the stream.`,
  maxBytes: setting("max_bytes", "Maximum size", size("1MiB", "16TiB"), "1GiB")`
    The largest size of the stream, {range}, on each node. Above it, the broker deletes the oldest messages. The
    workers of a node share this size.`,
  maxReaders: setting("max_readers", "Maximum readers", integer(1, 10_000_000), 20_000)`
    Subscriptions that read the stream, {range}, on one node or worker, including those of absent clients. Further ones
    are refused with 0x97. Other users and addresses have a reserve of 10% if one takes all.`
}

export const streamDefaults = defaultsOf(fields)

export const streams = namedSection({
  example: "sensors",
  canWait: true,
  hasUniformNames: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    A stream keeps the messages of its topic filters, whether anybody subscribes or not. Every client can read them
    later (docs/guides/history.md). Each table [streams.NAME] is one stream. NAME has 1 to 64 letters, digits, - and _.
    A reload applies changes.`,
  fields
}, tableCodec(fields, streamDefaults))

export type StreamSettings = Named<ValuesOf<typeof fields>>
