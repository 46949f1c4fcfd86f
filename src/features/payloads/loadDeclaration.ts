// Reads the files that a table `[payloads.<name>]` names, and makes its decoder and its check.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { readTextFile } from "../../config/readTextFile.ts"
import { declare, type Declared, type Description } from "./formats/Declared.ts"
import type { DeclarationError } from "./formats/SchemaFile.ts"
import { type PayloadSettings, tableError } from "./settings/payloads.ts"

export interface Declaration extends Declared {
  readonly settings: PayloadSettings
  readonly description: Description
}

export type ReadFile = (path: string) => Effect.Effect<string, { readonly message: string }>

export const readFromDisk: ReadFile = (path) => Effect.provide(readTextFile(path), NodeFileSystem.layer)

export const loadDeclaration = Effect.fnUntraced(
  function* (
    settings: PayloadSettings,
    read: ReadFile = readFromDisk
  ): Effect.fn.Return<Declaration, DeclarationError> {
    const error = tableError(settings)
    if (error !== undefined) return yield* Effect.fail(error)
    const file = (key: string, name: string) =>
      Effect.mapBoth(read(name), {
        onSuccess: (text) => ({ name, text }),
        onFailure: ({ message }) => ({ key, message })
      })
    const description = {
      format: settings.format,
      message: settings.message,
      proto: yield* Effect.forEach(settings.proto, (name) => file("proto", name)),
      schema: settings.schema === "" ? undefined : yield* file("schema", settings.schema)
    }
    return { ...yield* declare(description), settings, description }
  }
)

/** Each error has the whole key of its setting. */
export const loadAll = (all: ReadonlyArray<PayloadSettings>) =>
  Effect.partition(
    all,
    (one) =>
      Effect.mapError(loadDeclaration(one), ({ key, message }) => ({ key: `payloads.${one.name}.${key}`, message }))
  )
