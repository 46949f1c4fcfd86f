// The endpoints for watches. They are tables of the settings, so PATCH /api/v1/config adds and removes them.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../../base/std/collections.ts"
import { type All, alone, joinByName, merged, missing } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { Invalid, NotFound, Refused } from "../../../manage/errors.ts"
import { pageFields, pageQuery, paging } from "../../../manage/pages.ts"

const Texts = Schema.Array(Schema.String)

const ListedWatch = Schema.Struct({
  name: Schema.String,
  devices: Texts,
  tags: Texts,
  topics: Texts,
  except: Texts,
  offline_for_seconds: Schema.NullOr(Schema.Finite),
  no_message_for_seconds: Schema.NullOr(Schema.Finite),
  /** Only in a watch on values. A topic in alarm counts as late. */
  values: Schema.optionalKey(Schema.Struct({ when: Schema.String, until: Schema.String, for_seconds: Schema.Finite })),
  /** The last message that the watch could not read, and why. */
  unreadable: Schema.optionalKey(Schema.String),
  /** The devices or topics that the watch covers, and how many of them are late. */
  covered: Schema.Int,
  late: Schema.Int,
  /** The devices that have never connected. They become late too, but raise no alert of their own. */
  not_installed: Schema.Int,
  /** The late ones without those that have never connected. */
  failed: Schema.optionalKey(Schema.Int),
  severity: Schema.String
})
export type ListedWatch = typeof ListedWatch.Type

export const WatchList = Schema.Struct({ watches: Schema.Array(ListedWatch), missing })
export type WatchList = typeof WatchList.Type

const WatchMatches = Schema.Struct({ devices: Schema.Int, missing })
export type WatchMatches = typeof WatchMatches.Type

const repeated = Schema.optional(Schema.Union([Schema.String, Texts]))

const ListedTopic = Schema.Struct({
  topic: Schema.String,
  watches: Texts,
  late: Schema.Boolean,
  /** Only for a watch on values. Null while its condition does not hold. */
  values: Schema.optionalKey(Schema.NullOr(Schema.String)),
  /** The last message, in ms since 1970. For a retained topic without one, it is when the watch found the topic. */
  silent_since: Schema.Finite
})

export const WatchedTopicsPage = Schema.Struct({ ...pageFields, topics: Schema.Array(ListedTopic) })
export type WatchedTopicsPage = typeof WatchedTopicsPage.Type

/** Each node knows all topics, but counts only its own devices. */
const together = (one: ListedWatch, other: ListedWatch): ListedWatch => {
  const join = one.topics.length > 0 ? Math.max : (a: number, b: number) => a + b
  return {
    ...other,
    ...one,
    covered: join(one.covered, other.covered),
    late: join(one.late, other.late),
    failed: join(one.failed ?? one.late, other.failed ?? other.late),
    not_installed: join(one.not_installed, other.not_installed)
  }
}

const combinedWatches = (all: All<WatchList>): WatchList => ({
  watches: joinByName(all.flatMap(({ watches }) => watches), together)
})

export const WatchesApi = group("watches", {
  prefix: "/api/v1/watches",
  summary: "Watches",
  description: "Alerts for devices and topics that have stopped, and for values that meet a condition."
}, [
  HttpApiEndpoint.get("list", "/", { success: WatchList }).pipe(declared({
    summary: "List the watches",
    description: "Returns how many devices or topics each one covers, and how many of them are late.",
    combining: merged("members", combinedWatches)
  })),
  HttpApiEndpoint.get("matches", "/matches", {
    query: { devices: repeated, tags: repeated, except: repeated },
    success: WatchMatches
  }).pipe(declared({
    summary: "Count the devices that a watch would cover",
    description:
      "devices, tags and except work as in the settings of a watch, and can be repeated. Only listed devices count.",
    combining: merged<WatchMatches>("members", (all) => ({ devices: sumOf(all, ({ devices }) => devices) }))
  })),
  HttpApiEndpoint.get("topics", "/topics", {
    query: { ...pageQuery, state: Schema.optional(Schema.Literals(["late"])) },
    success: WatchedTopicsPage,
    error: Invalid
  }).pipe(declared({
    summary: "List the watched topics",
    description: paging,
    combining: alone
  })),
  HttpApiEndpoint.post("forget", "/topics/forget", {
    payload: Schema.Struct({ filter: Schema.String }),
    success: Schema.Struct({ forgotten: Schema.Int }),
    error: [Invalid, NotFound, Refused]
  }).pipe(declared({
    summary: "Forget watched topics",
    description: "All nodes forget the topics that match the filter. A topic is watched again from its next message.",
    combining: alone
  }))
])
