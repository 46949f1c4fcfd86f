// The endpoints for channels. They are tables of the settings, so PATCH /api/v1/config adds and removes them.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, alone, joinByName, merged, missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../../manage/errors.ts"
import { dryRunWait } from "../../../manage/timeLimits.ts"
import { SinkDryRun } from "../../../manage/trials/api.ts"
import { severities } from "../../../metrics/AlertKind.ts"

/** The times are in ms since 1970. */
export const ListedChannel = Schema.Struct({
  name: Schema.String,
  type: Schema.String,
  /** The recipients, the topic, the chat or the host. It has no secret. */
  target: Schema.String,
  min_severity: Schema.Literals(severities),
  /** Empty stands for all kinds. */
  kinds: Schema.Array(Schema.String),
  /** "unused" means that the channel has had nothing to send yet. */
  state: Schema.Literals(["ok", "unused", "failing"]),
  /** Why the channel takes no notification now. */
  error: Schema.NullOr(Schema.String),
  failing_since: Schema.NullOr(Schema.Finite),
  retry_at: Schema.NullOr(Schema.Finite),
  last_sent_at: Schema.NullOr(Schema.Finite),
  /** The begins and ends of alerts, and the results of message rules, that the channel has not got yet. */
  waiting: Schema.Int,
  /** Notifications and failed attempts since the start. */
  sent: Schema.Int,
  failed: Schema.Int
})

export const ChannelList = Schema.Struct({ channels: Schema.Array(ListedChannel), missing })

export type ListedChannel = typeof ListedChannel.Type
export type ChannelList = typeof ChannelList.Type

const urgency = { unused: 0, ok: 1, failing: 2 } as const

/** Each node knows what waits, and counts its own attempts. */
const together = (one: ListedChannel, other: ListedChannel): ListedChannel => ({
  ...urgency[other.state] > urgency[one.state] ? other : one,
  last_sent_at: Math.max(one.last_sent_at ?? 0, other.last_sent_at ?? 0) || null,
  waiting: Math.max(one.waiting, other.waiting),
  sent: one.sent + other.sent,
  failed: one.failed + other.failed
})

const combinedChannels = (all: All<ChannelList>): ChannelList => ({
  channels: joinByName(all.flatMap(({ channels }) => channels), together)
})

export const ChannelsApi = group("channels", {
  prefix: "/api/v1/channels",
  summary: "Channels",
  description: "Where the broker sends notifications about alerts."
}, [
  HttpApiEndpoint.get("list", "/", { success: ChannelList }).pipe(declared({
    summary: "List the channels",
    description: "Returns the state of each channel, its last notification and its error.",
    combining: merged("members", combinedChannels)
  })),
  HttpApiEndpoint.post("test", "/:name/test", {
    params: { name: Schema.String },
    success: SinkDryRun,
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Send a test to a channel",
    description:
      "This node sends it. If the service refuses it, ok is false. POST /api/v1/trials/channel tests a draft.",
    waits: dryRunWait,
    combining: alone
  }))
])
