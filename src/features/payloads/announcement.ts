// The retained message by which `emqttd sub` learns the formats of a broker. It has no JSON Schemas.
import { Effect, Schema } from "effect"
import { basename } from "node:path"
import { readJson } from "../../base/platform/json/readJson.ts"
import { formatNames } from "./settings/names.ts"
import { declare } from "./formats/Declared.ts"
import type { Declaration } from "./loadDeclaration.ts"
import { TopicFormats } from "./TopicFormats.ts"

const Announcement = Schema.Array(Schema.Struct({
  topics: Schema.Array(Schema.String),
  format: Schema.Literals(formatNames),
  message: Schema.String,
  proto: Schema.Array(Schema.Struct({ name: Schema.String, text: Schema.String }))
}))

/** Without declarations it is empty, which deletes the retained message. */
export const announcementOf = (all: ReadonlyArray<Declaration>): string =>
  all.length === 0 ? "" : JSON.stringify(all.map(({ description, settings: { format, message, topics } }) => ({
    format,
    message,
    topics,
    proto: description.proto.map(({ name, text }) => ({ name: basename(name), text }))
  })))

export const readAnnouncement = (text: string) =>
  Schema.decodeUnknownEffect(Announcement)(readJson(text)).pipe(
    Effect.flatMap(Effect.forEach((one) => Effect.map(declare(one), ({ format }) => ({ format, topics: one.topics })))),
    Effect.map((all) => new TopicFormats(all, ({ topics }) => topics)),
    Effect.mapError(({ message }) => new Error(`the formats of the broker cannot be read: ${message}`)),
    Effect.runPromise
  )
