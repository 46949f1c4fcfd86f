// Reads the files of the original emqttd, and converts them. Its emqttd.config may name a file with rewrite rules.
import { Effect, Result } from "effect"
import { basename, dirname, resolve } from "node:path"
import { readTextFile } from "../../config/readTextFile.ts"
import type { Conversion } from "./Conversion.ts"
import { convertEmq } from "./convertEmq.ts"
import { convertRewriteFile } from "./convertTopics.ts"
import { installationAround } from "./emqx/Installation.ts"
import { flattenTerms } from "./flatSettings.ts"

export const readOriginal = Effect.fnUntraced(function* (file: string, text: string, to: Conversion) {
  const lines = flattenTerms(basename(file), text)
  const rewrite = lines.find(({ key }) => key === "emqttd.modules.rewrite.file")
  convertEmq(lines.filter((line) => line !== rewrite), installationAround(file, 1), to)
  if (rewrite === undefined) return to
  // The path begins at the directory of the installation. The two files may also have been copied elsewhere.
  const [etc, name] = [dirname(file), basename(rewrite.value)]
  const read = yield* Effect.result(
    Effect.catch(readTextFile(resolve(etc, "..", rewrite.value)), () => readTextFile(resolve(etc, name)))
  )
  if (Result.isSuccess(read)) return convertRewriteFile(name, read.success, to)
  to.note(rewrite, `the rewrite rules are missing: ${read.failure.message}`)
  return to
})
