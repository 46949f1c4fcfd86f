// The endpoints for payload formats. Declarations are tables of the settings, so PATCH /api/v1/config changes them.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { type All, joinByName, merged, missing } from "../../manage/combining.ts"
import { declared, group } from "../../manage/endpoint.ts"
import { Invalid, NotFound } from "../../manage/errors.ts"
import { distinctMessages } from "../../manage/messages/distinctMessages.ts"
import { tenantOfRow } from "../../manage/pages.ts"
import { shownPayloadFields } from "../../manage/retained/api.ts"
import { dryRunWait } from "../../manage/timeLimits.ts"
import { formatNames, maxSamples } from "./settings/names.ts"

const Texts = Schema.Array(Schema.String)

const ListedDeclaration = Schema.Struct({
  name: Schema.String,
  topics: Texts,
  format: Schema.String,
  message: Schema.String,
  has_schema: Schema.Boolean,
  refuses: Schema.Boolean,
  /** The messages since the start of each node, or since the last change of the declaration. */
  valid: Schema.Int,
  invalid: Schema.Int
})
export type ListedDeclaration = typeof ListedDeclaration.Type

const DeclarationList = Schema.Struct({ payloads: Schema.Array(ListedDeclaration), missing })
export type DeclarationList = typeof DeclarationList.Type

const CheckedMessage = Schema.Struct({
  at: Schema.Finite,
  topic: Schema.String,
  publisher: Schema.String,
  ...tenantOfRow,
  qos: Schema.Int,
  payload_bytes: Schema.Int,
  ...shownPayloadFields,
  /** What is wrong with the payload. A valid one has no such field. */
  error: Schema.optional(Schema.String)
})
export type CheckedMessage = typeof CheckedMessage.Type

const Samples = Schema.Struct({ messages: Schema.Array(CheckedMessage), missing })
export type Samples = typeof Samples.Type

const Draft = Schema.Struct({
  /** The draft replaces the declaration of this name. Topics of narrower declarations are left out. */
  name: Schema.optional(Schema.String),
  topics: Texts.annotate({ examples: [["rooms/+/state"]] }),
  format: Schema.Literals(formatNames),
  proto: Schema.optional(Texts),
  message: Schema.optional(Schema.String),
  schema: Schema.optional(Schema.String),
  /** The texts of the files that are not uploaded yet, by their names in `proto` and `schema`. */
  files: Schema.optional(Schema.Record(Schema.String, Schema.String))
})
export type Draft = typeof Draft.Type

const Trial = Schema.Struct({ ...Samples.fields, warnings: Texts })
export type Trial = typeof Trial.Type

const combinedLists = (all: All<DeclarationList>): DeclarationList => ({
  payloads: joinByName(
    all.flatMap(({ payloads }) => payloads),
    (one, other) => ({ ...one, valid: one.valid + other.valid, invalid: one.invalid + other.invalid })
  )
})

const newestFirst = (all: All<Samples>): ReadonlyArray<CheckedMessage> =>
  all.flatMap(({ messages }) => messages).sort((one, other) => other.at - one.at)

const combinedTrials = (all: All<Trial>): Trial => ({
  warnings: all[0].warnings,
  messages: distinctMessages(newestFirst(all), ({ payload, topic }) => [topic, payload])
})

export const PayloadsApi = group("payloads", {
  prefix: "/api/v1/payloads",
  summary: "Payload formats",
  description: "The declared formats of topics, and the payloads that do not have them."
}, [
  HttpApiEndpoint.get("list", "/", { success: DeclarationList }).pipe(declared({
    summary: "List the declarations",
    description: "Returns how many valid and invalid payloads each one has seen.",
    combining: merged("members", combinedLists)
  })),
  HttpApiEndpoint.get("samples", "/:name/samples", {
    params: { name: Schema.String },
    success: Samples,
    error: NotFound
  }).pipe(declared({
    summary: "Show the last invalid payloads",
    description: "Returns the last one of each of five publishers, with its first 4 KiB.",
    showsPayloads: true,
    combining: merged<Samples>("members", (all) => ({ messages: newestFirst(all).slice(0, maxSamples) }))
  })),
  HttpApiEndpoint.post("trial", "/trial", { payload: Draft, success: Trial, error: Invalid }).pipe(declared({
    summary: "Try a declaration on recent messages",
    description:
      "Takes up to ten messages from streams, the topic tree and the retained messages. Nothing is stored. The topic tree keeps messages for two minutes after a request, so a second request may find more.",
    unaudited: "it changes nothing",
    waits: dryRunWait,
    combining: merged("members", combinedTrials)
  }))
])
