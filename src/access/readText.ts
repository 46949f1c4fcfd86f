// Reads a file that a setting names. An error is one line with the file, the reason and the setting.
import { Effect, type FileSystem } from "effect"
import { decodeKey, decodePem } from "../base/platform/decodePem.ts"
import { decodeText } from "../base/platform/decodeText.ts"
import { readTextFile } from "../config/readTextFile.ts"

const reader = (decode: typeof decodeText) =>
(
  setting: string,
  path: string
): Effect.Effect<string | undefined, string, FileSystem.FileSystem> =>
  path === ""
    ? Effect.undefined
    : Effect.mapError(readTextFile(path, decode), ({ message }) => `${message} (${setting})`)

/** Gives undefined if the setting is "". */
export const readText = reader(decodeText)

/** Like `readText`, for certificates and keys. The setting of a private key ends with ".key". */
export const readPem: typeof readText = (setting, path) =>
  reader(setting.endsWith(".key") ? decodeKey : decodePem)(setting, path)
