// `emqttd import`: converts the settings file of another broker to TOML, and writes the result to standard output or a
// new file.
import { Console, Effect, FileSystem, Result } from "effect"
import { basename, resolve } from "node:path"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { standardStream } from "../../../base/terminal/standardStreams.ts"
import type { Catalog } from "../../../config/Catalog.ts"
import { emqxReleaseOf, otherBroker } from "../../../config/otherBrokers.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import { Conversion } from "./Conversion.ts"
import { convertRewriteFile } from "./convertTopics.ts"
import { installationAround } from "./emqx/Installation.ts"
import { readCompose, readEnvFile } from "./emqx/readContainer.ts"
import { readEmqx, readOriginal } from "./emqx/readEmqx.ts"
import { ensureStart } from "./ensureStart.ts"
import { mosquittoLines } from "./mosquitto/Options.ts"
import { linesForDynamicSecurity, readMosquitto } from "./mosquitto/readMosquitto.ts"

const failed = (message: string) => exitWith(ExitCode.Configuration, [`emqttd: ${message}`])

/** A short file may have no line that only one broker uses. Then the name of the file decides. */
const kindOf = (name: string, text: string) => {
  if (/^\s*\{/.test(text) && /"(?:defaultACLAccess|clients|roles)"\s*:/.test(text)) return "dynamic_security"
  // A failed copy leaves an empty file, and the defaults of EMQX admit everybody.
  if (text.trim() === "" && !/^mosquitto/i.test(name)) return undefined
  if (name.endsWith(".hocon")) return "emqx"
  if (/^["']?services["']?[ \t]*:/m.test(text)) return "compose"
  if (/^[ \t]*(?:export[ \t]+)?EMQX_[\w-]+[ \t]*=/m.test(text)) return "variables"
  const byText = otherBroker(text)
  if (/^emqx.*\.conf$/i.test(name) && (byText ?? "emq") === "emq") return emqxReleaseOf(text) === 4 ? "emq" : "emqx"
  const byName = /^mosquitto.*\.conf$/i.test(name) ? "mosquitto" : undefined
  return byText ?? byName ?? (/^[ \t%]*\{\s*topic\s*,\s*"/m.test(text) ? "rewrite" : undefined)
}

/** Returns undefined for a file of no known broker. */
const convert = Effect.fnUntraced(function* (catalog: Catalog, file: string) {
  const text = yield* readTextFile(file)
  const name = basename(file)
  const to = new Conversion(catalog, name)
  const kind = kindOf(name, text)
  switch (kind) {
    case "mosquitto":
      return yield* readMosquitto(mosquittoLines(name, text), to)
    case "dynamic_security":
      return yield* readMosquitto(linesForDynamicSecurity(name, resolve(file)), to)
    case "emqx":
    case "emq":
      return yield* readEmqx({ file, variables: [], home: installationAround(file, kind === "emq" ? 4 : 5) }, to)
    case "compose":
      return yield* readCompose(file, text, to)
    case "variables":
      return yield* readEnvFile(file, text, to)
    case "emqttd":
      return yield* readOriginal(file, text, to)
    case "rewrite":
      return convertRewriteFile(name, text, to)
    default:
      return kind satisfies undefined
  }
})

export const importSettings = Effect.fnUntraced(function* (catalog: Catalog, file: string, output: string | undefined) {
  if (file === standardStream) {
    return yield* exitWith(ExitCode.Usage, [
      "emqttd: import needs the path of the file, to find the files that it names"
    ])
  }
  const conversion = yield* Effect.catch(convert(catalog, file), ({ message }) => failed(message))
  if (conversion === undefined) {
    return yield* failed(`${file}: these are not settings of Mosquitto, the original emqttd, EMQ or EMQX`)
  }
  conversion.note(
    conversion.absent("further options"),
    "docs/reference/import.md compares the other defaults and limits"
  )
  const toml = (yield* ensureStart(conversion)).toToml()
  if (output === undefined || output === standardStream) return yield* Console.log(toml.trimEnd())
  const fs = yield* FileSystem.FileSystem
  // The file may contain passwords, so other users must not read it.
  const written = yield* Effect.result(fs.writeFileString(output, toml, { flag: "wx", mode: 0o640 }))
  if (Result.isSuccess(written)) {
    const { closed } = conversion
    if (closed.length > 0) yield* Console.log(`closed: ${closed.join("; ")}. The first lines of ${output} say why.`)
    return yield* Console.log(`wrote ${output}. Check it with: emqttd check --config ${output}`)
  }
  const isTaken = written.failure.reason._tag === "AlreadyExists"
  // Remove an incomplete file. Otherwise the next attempt would find it and refuse to replace it.
  if (!isTaken) yield* Effect.ignore(fs.remove(output, { force: true }))
  const why = isTaken ? "it exists already. Name another file." : fileErrorReason(written.failure.reason.cause)
  return yield* exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${output}: ${why}`])
})
