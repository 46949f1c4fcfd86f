// `emqttd import`: converts the settings file of another broker to TOML, and writes the result to standard output or a
// new file.
import { Console, Effect, FileSystem, Result } from "effect"
import { basename, join } from "node:path"
import { otherBroker } from "../../config/otherBrokers.ts"
import { readTextFile } from "../../config/readTextFile.ts"
import { ExitCode, type ExitWith, exitWith } from "../Exit.ts"
import { fileErrorReason } from "../fileErrorReason.ts"
import { Conversion } from "./Conversion.ts"
import { convertEmq } from "./convertEmq.ts"
import { convertMosquitto, type MosquittoLine, mosquittoLines } from "./convertMosquitto.ts"
import { flattenHocon, flattenLines, flattenTerms } from "./flatSettings.ts"

const failed = (message: string) => exitWith(ExitCode.Configuration, [`emqttd: ${message}`])

const read = (file: string) => Effect.catch(readTextFile(file), ({ message }) => failed(message))

export const importSettings = Effect.fnUntraced(function* (file: string, output: string | undefined) {
  const text = yield* read(file)
  // A short file may have no line that only Mosquitto uses. Then the file name decides.
  const kind = otherBroker(text) ?? (/^mosquitto.*\.conf$/i.test(basename(file)) ? "mosquitto" : undefined)
  if (kind === undefined) {
    return yield* failed(`${file}: these are not settings of Mosquitto, the original emqttd, EMQ or EMQX`)
  }
  const name = basename(file)
  const conversion = kind === "mosquitto" ? yield* withIncluded(name, text) : convertEmq(
    kind === "emq" ? flattenLines(name, text) : kind === "emqx" ? flattenHocon(name, text) : flattenTerms(name, text)
  )
  const toml = conversion.toToml(name)
  if (output === undefined) return yield* Console.log(toml.trimEnd())
  const fs = yield* FileSystem.FileSystem
  // The file may contain passwords, so other users must not read it.
  const written = yield* Effect.result(fs.writeFileString(output, toml, { flag: "wx", mode: 0o640 }))
  if (Result.isSuccess(written)) {
    return yield* Console.log(`wrote ${output}. Check it with: emqttd check --config ${output}`)
  }
  const isTaken = written.failure.reason._tag === "AlreadyExists"
  // Remove an incomplete file. Otherwise the next attempt would find it and refuse to replace it.
  if (!isTaken) yield* Effect.ignore(fs.remove(output, { force: true }))
  const why = isTaken ? "it exists already. Name another file." : fileErrorReason(written.failure.reason.cause)
  return yield* exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${output}: ${why}`])
})

/** Also reads the files of each `include_dir`, in the same order as Mosquitto. */
const withIncluded = Effect.fnUntraced(function* (
  name: string,
  text: string
): Effect.fn.Return<Conversion, ExitWith, FileSystem.FileSystem> {
  const fs = yield* FileSystem.FileSystem
  const conversion = new Conversion()
  const lines: Array<MosquittoLine> = []
  for (const line of mosquittoLines(name, text)) {
    if (line.option !== "include_dir") {
      lines.push(line)
      continue
    }
    const found = yield* Effect.result(fs.readDirectory(line.value))
    if (Result.isFailure(found)) {
      conversion.note(line, "cannot read this directory")
      continue
    }
    for (const file of found.success.filter((one) => one.endsWith(".conf")).toSorted()) {
      lines.push(...mosquittoLines(file, yield* read(join(line.value, file))))
    }
  }
  return convertMosquitto(lines, conversion)
})
