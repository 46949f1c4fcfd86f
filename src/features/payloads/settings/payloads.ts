// `[payloads.<name>]`: the format of the payloads on some topics, and their schema.
import { isPlainFilter } from "../../../config/sections/streams.ts"
import { choice, filePath, text, textList, type ValueCodec } from "../../../config/settingCodecs.ts"
import { defaultsOf, type Named, namedSection, setting, tableCodec, type ValuesOf } from "../../../config/table.ts"
import { formatNames } from "./names.ts"

const filters = textList(`topic filters such as "sensors/+", without a prefix such as $share/`, isPlainFilter)

const protoFiles: ValueCodec<ReadonlyArray<string>> = {
  ...textList(".proto files", (path) => /^\P{Cc}+$/u.test(path)),
  use: { kind: "schema", mapPaths: (paths, change) => paths.map((path) => change(path)) }
}

const fields = {
  topics: setting("topics", "Topic filters", filters, [])`
    The topics whose payloads have this format. If the filters of two tables match a topic, the narrower one counts.`,
  format: setting("format", "Format", choice(formatNames), "json")`
    The format of the payloads. "raw" takes its topics out of a wider filter of another table.`,
  proto: setting("proto", "Protobuf files", protoFiles, [])`
    The .proto file with the message type, and the files whose types it imports. Google's well-known types are built in.`,
  message: setting("message", "Message type", text("the name of a message type"), "")`
    The Protobuf type of the payloads, as in "plant.Reading". It can stay empty if the files have only one.`,
  schema: setting("schema", "JSON Schema", filePath(`a JSON Schema, or "" for none`, "schema"), "")`
    A file with a JSON Schema that each decoded payload has to meet.`,
  invalid: setting("invalid", "Invalid payloads", choice(["deliver", "refuse"]), "deliver")`
    Whether a message with an invalid payload is delivered or refused. Both raise an alert. Only a publisher with
    MQTT 5 and QoS 1 or 2 learns of a refusal, by the reason code 0x99.`
}

const payloadDefaults = defaultsOf(fields)

export const payloads = namedSection({
  example: "rooms",
  canWait: true,
  hasUniformTables: true,
  isLive: true,
  explanation: `
    Each table [payloads.NAME] declares the format of some topics. Message rules, watches and the dashboard then read
    their values, and the broker reports invalid payloads (docs/reference/payloads.md).`,
  fields
}, tableCodec(fields, payloadDefaults))

export type PayloadSettings = Named<ValuesOf<typeof fields>>

/** Checks that the keys of one table fit each other. */
export const tableError = (
  { format, message, proto, schema, topics }: Omit<PayloadSettings, "invalid" | "name">
): { readonly key: string; readonly message: string } | undefined => {
  if (topics.length === 0) return { key: "topics", message: "missing: the filters of the topics" }
  if (format === "protobuf" && proto.length === 0) return { key: "proto", message: "missing: the .proto file" }
  if (format !== "protobuf" && (proto.length > 0 || message !== "")) {
    return { key: "format", message: `expected "protobuf", because proto or message is set` }
  }
  return format === "raw" && schema !== "" ? { key: "schema", message: `the format "raw" has no schema` } : undefined
}
