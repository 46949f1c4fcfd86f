// Turns a declaration and the texts of its files into a decoder and a check. The broker, the trial of a declaration and
// the commands all use it. The library of a format is loaded when a declaration needs it.
import { Effect, Result } from "effect"
import { Buffer, isUtf8 } from "node:buffer"
import { JsonError, readJson } from "../../../base/platform/json/readJson.ts"
import {
  decodeAs,
  isDeletion,
  type PayloadFormat,
  sparkplugFormat,
  type TopicPayload
} from "../../../broker/publish/decodePayload.ts"
import type { MetricNames } from "../../../mqtt/sparkplug/MetricNames.ts"
import type { PayloadSettings } from "../settings/payloads.ts"
import type { DeclarationError, SchemaFile } from "./SchemaFile.ts"

export interface Description extends Pick<PayloadSettings, "format" | "message"> {
  readonly proto: ReadonlyArray<SchemaFile>
  readonly schema?: SchemaFile | undefined
}

export interface Declared {
  /** Undefined if readers take the payload as it is. */
  readonly format: PayloadFormat | undefined
  /** Returns what is wrong with the payload. */
  readonly check: (message: TopicPayload, names?: MetricNames) => string | undefined
  readonly warnings: ReadonlyArray<string>
}

const jsonFormat: PayloadFormat = {
  label: "JSON",
  decode: ({ payload }) => {
    if (!isUtf8(payload)) return { error: "it is not UTF-8" }
    const value = readJson(Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString())
    return value instanceof JsonError ? { error: value.message } : { value }
  }
}

type LoadFormat = (description: Description) => Promise<Result.Result<PayloadFormat | undefined, DeclarationError>>

const formats: Readonly<Record<Description["format"], LoadFormat>> = {
  json: async () => Result.succeed(jsonFormat),
  cbor: async () => Result.succeed((await import("./cbor.ts")).cborFormat),
  msgpack: async () => Result.succeed((await import("./msgpack.ts")).msgpackFormat),
  protobuf: async ({ message, proto }) => (await import("./protobuf.ts")).protobufFormat(proto, message),
  sparkplug: async () => Result.succeed(sparkplugFormat),
  raw: async () => Result.succeed(undefined)
}

const loadSchema = (file: SchemaFile) =>
  Effect.promise(() => import("./jsonSchema.ts")).pipe(
    Effect.flatMap(({ compileSchema }) => Effect.fromResult(compileSchema(file))),
    Effect.mapError((message) => ({ key: "schema", message }))
  )

export const declare = Effect.fnUntraced(
  function* (description: Description): Effect.fn.Return<Declared, DeclarationError> {
    const format = yield* Effect.fromResult(yield* Effect.promise(() => formats[description.format](description)))
    const schema = description.schema && (yield* loadSchema(description.schema))
    return {
      format: format === jsonFormat ? undefined : format,
      warnings: schema?.warnings ?? [],
      check: (message, names) => {
        if (format === undefined || isDeletion(message)) return undefined
        const decoded = decodeAs(format, message, names)
        return "error" in decoded
          ? `it cannot be read as ${format.label}: ${decoded.error}`
          : schema?.validate(decoded.value)
      }
    }
  }
)
