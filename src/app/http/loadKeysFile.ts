// Reads `http.keys_file` at the start and at each reload. An error ends the start. Otherwise the broker would refuse a
// program with such a key later, and the cause would be hard to find.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Data, Effect } from "effect"
import type { ApiKey } from "../../access/keys/ApiKey.ts"
import { readKeysFile } from "../../access/keys/readKeysFile.ts"
import { enabledHttpListeners } from "../../config/httpListeners.ts"
import { readTextFile } from "../../config/readTextFile.ts"
import type { Settings } from "../../config/Settings.ts"

export class KeysFileInvalid extends Data.TaggedError("KeysFileInvalid")<{ readonly message: string }> {
  readonly exitCode = 78
}

/** Reads nothing if no HTTP listener is enabled. */
export const loadKeysFile = (settings: Settings): Effect.Effect<ReadonlyArray<ApiKey>, KeysFileInvalid> => {
  const { keysFile: file } = settings.http
  if (file === "" || enabledHttpListeners(settings).length === 0) return Effect.succeed([])
  return readTextFile(file).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => new KeysFileInvalid({ message: `http.keys_file: ${message}` })),
    Effect.flatMap((text) => {
      const { errors, keys } = readKeysFile(text, Date.now())
      if (errors.length === 0) return Effect.succeed(keys)
      const message = errors.map((error) => `${file}:${error.line}: ${error.message}`).join("\n")
      return Effect.fail(new KeysFileInvalid({ message }))
    })
  )
}
