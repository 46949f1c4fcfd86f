// Reads the files of EMQX 5 and later, and converts them. The dashboard of EMQX saves message rules and connectors in
// cluster.hocon, so that file is read together with emqx.conf.
import { Effect, FileSystem } from "effect"
import { basename, dirname, resolve } from "node:path"
import { readTextFile, TextFileUnreadable } from "../../../config/readTextFile.ts"
import { checkMistakes, checkRules } from "../../../messageRules/checkRules.ts"
import { type Conversion } from "../Conversion.ts"
import { convertEmq } from "../convertEmq.ts"
import { flattenHocon } from "../flatSettings.ts"
import { convertRules, tablesOfRules } from "./convertRules.ts"
import { hoconAt, HoconFault, type HoconTable, mergeTables, parseHocon } from "./parseHocon.ts"
import { Section } from "./Section.ts"

export const convertEmqx = Effect.fnUntraced(function* (settings: HoconTable, to: Conversion) {
  const others = new Map([...settings.entries].filter(([key]) => !tablesOfRules.includes(key)))
  convertEmq(flattenHocon({ ...settings, entries: others }), to)
  convertRules(to, new Section(settings, ""))
  yield* checkConvertedRules(to)
  return to
})

export const readEmqx = Effect.fnUntraced(function* (file: string, to: Conversion) {
  const main = yield* readHocon(file, [])
  if (file.endsWith(".hocon")) to.note(to.absent("emqx.conf"), "it may set listeners and logins; import it to get both")
  if (basename(file) !== "emqx.conf") return yield* convertEmqx(main, to)
  const fs = yield* FileSystem.FileSystem
  const exists = (path: string) => Effect.orElseSucceed(fs.exists(path), () => false)
  const [etc, dataDir] = [dirname(file), hoconAt(main, ["node", "data_dir"])]
  const saved = resolve(etc, "..", dataDir?._tag === "Text" ? dataDir.text : "data", "configs", "cluster.hocon")
  const [cluster] = yield* Effect.filter([resolve(etc, "cluster.hocon"), saved], exists)
  if (cluster === undefined) {
    const why =
      "this file cannot be found, so what the dashboard of EMQX has saved is missing. Copy it beside emqx.conf"
    to.note({ location: basename(file), text: saved }, why)
  }
  const below = [
    ...yield* Effect.filter([resolve(etc, "base.hocon")], exists),
    ...(cluster === undefined ? [] : [cluster])
  ]
  const tables = yield* Effect.forEach(below, (one) => readHocon(one, [], etc))
  return yield* convertEmqx([...tables, main].reduce(mergeTables), to)
})

/** `within` has the files that include this one. `etc` is the directory that EMQX_ETC_DIR stands for. */
const readHocon = Effect.fnUntraced(function* (
  file: string,
  within: ReadonlyArray<string>,
  etc = basename(file) === "emqx.conf" ? dirname(file) : "/etc/emqx"
): Effect.fn.Return<HoconTable, TextFileUnreadable, FileSystem.FileSystem> {
  const text = (yield* readTextFile(file)).replaceAll("${EMQX_ETC_DIR}", () => resolve(etc))
  const included = new Map<string, HoconTable>()
  for (const [, path = ""] of text.matchAll(/^[ \t]*include[ \t]+(?:required\()?"([^"\n]+)"/gm)) {
    const other = resolve(dirname(file), path)
    if (!within.includes(other)) included.set(path, yield* readHocon(other, [...within, resolve(file)], etc))
  }
  const parsed = parseHocon(basename(file), text, (path) => included.get(path))
  return parsed instanceof HoconFault
    ? yield* new TextFileUnreadable({ message: parsed.message, why: "unreadable" })
    : parsed
})

/**
 * Checks converted message rules as `emqttd check` does, without a connection. One that emqttd would refuse is left out
 * and named. One with a likely mistake stays and is named.
 */
const checkConvertedRules = Effect.fnUntraced(function* (to: Conversion) {
  const settings = to.validSettings()
  if (settings === undefined) return
  for (const rule of settings.message_rules) {
    const path = `message_rules.${rule.name}`
    const alone = { ...settings, message_rules: [rule] }
    const [fault] = yield* checkRules(alone, { dataDir: settings.node.dataDir })
    if (fault !== undefined) to.leaveOut(path, `the rule is left out: ${fault}`)
    else for (const mistake of yield* checkMistakes(alone)) to.noteAbout(path, mistake)
  }
})
