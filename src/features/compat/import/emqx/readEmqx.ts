// Reads the files of the original emqttd, EMQ and EMQX in their order of precedence, adds the variables of a container,
// and converts the whole. The dashboard of EMQX 5 saves its changes in cluster.hocon, so that file is read together
// with emqx.conf.
import { Effect, type FileSystem, Result } from "effect"
import { basename, dirname, isAbsolute, resolve } from "node:path"
import { readTextFile, TextFileUnreadable } from "../../../../config/readTextFile.ts"
import type { Conversion, ForeignLine } from "../Conversion.ts"
import { convertEmq } from "../convertEmq.ts"
import { convertRewriteFile } from "../convertTopics.ts"
import { type FlatSetting, flatSetting, flattenHocon, flattenLines, flattenTerms } from "../flatSettings.ts"
import { httpPlugin } from "./convertHttpAuth.ts"
import { convertRules, tablesOfRules } from "./convertRules.ts"
import { type Installation, installationAround } from "./Installation.ts"
import { hoconAt, HoconError, type HoconTable, mergeTables, parseHocon } from "./parseHocon.ts"
import { Section } from "./Section.ts"
import { type Variable, variablesAsLines, variablesAsTables } from "./variables.ts"

interface Source {
  /** Undefined for a container with the emqx.conf of its image. */
  readonly file: string | undefined
  readonly variables: ReadonlyArray<Variable>
  readonly home: Installation
}

export const readEmqx = (source: Source, to: Conversion) =>
  source.home.release >= 5 ? readEmqx5(source, to) : readEmqx4(source, to)

const readEmqx5 = Effect.fnUntraced(function* ({ file, home, variables }: Source, to: Conversion) {
  const read = (...files: ReadonlyArray<string | undefined>) =>
    Effect.forEach(files.filter((one) => one !== undefined), (one) => readHocon(one, [], home))
  const merged = (tables: ReadonlyArray<HoconTable>) =>
    tables.reduce(mergeTables, { _tag: "Table", location: "", entries: new Map() })
  const tables = [...yield* read(file), ...variablesAsTables(variables, home.etc)]
  const dataDir = hoconAt(merged(tables), ["node", "data_dir"])
  const isInstalled = dataDir !== undefined && !home.isImage
  if (file?.endsWith(".hocon")) {
    to.note(to.absent("emqx.conf"), "it may set listeners and logins; import it to get both")
  } else {
    const configs = `${dataDir?._tag === "Text" ? dataDir.text : "data"}/configs`
    const saved = (name: string) => home.find(`etc/${name}`) ?? home.find(`${configs}/${name}`)
    // EMQX creates the directory at its start, and the file with the first change.
    if ((saved("cluster.hocon") ?? saved("cluster-override.conf") ?? home.find(configs)) === undefined) {
      reportMissing(to, to.absent(`${configs}/cluster.hocon`), isInstalled)
    }
    tables.unshift(...yield* read(home.find("etc/base.hocon"), saved("cluster.hocon")))
    // The dashboard of EMQX 5.0 has written these.
    tables.push(...yield* read(saved("cluster-override.conf"), saved("local-override.conf")))
  }
  const settings = merged(tables)
  const lines = flattenHocon({
    ...settings,
    entries: new Map([...settings.entries].filter(([key]) => !tablesOfRules.includes(key)))
  })
  // An empty list has no lines, but this one replaces the default source.
  const sources = hoconAt(settings, ["authorization", "sources"])
  convertEmq(
    sources?._tag === "List" ? [...lines, flatSetting(sources.location, "authorization.sources", "[]")] : lines,
    { ...home, isInstalled },
    to
  )
  convertRules(to, new Section(settings, ""))
  return to
})

/** A file of the data directory may switch on logins and access rules. A new container has none. */
const reportMissing = (to: Conversion, line: ForeignLine, isInstalled: boolean): void => {
  const why = "the file is not found, and the dashboard of EMQX saves logins and access rules there. " +
    "Copy it beside emqx.conf, or create an empty one if nothing was saved"
  if (!isInstalled) return to.note(line, why)
  for (const gate of ["authentication", "authorization"] as const) to.close(gate, line, why)
}

const includedPath = (file: string, path: string, { find }: Installation): string =>
  isAbsolute(path) ? find(path) ?? path : resolve(dirname(file), path)

/** `within` has the files that include this one. */
const readHocon = Effect.fnUntraced(function* (
  file: string,
  within: ReadonlyArray<string>,
  home: Installation
): Effect.fn.Return<HoconTable, TextFileUnreadable, FileSystem.FileSystem> {
  const text = (yield* readTextFile(file)).replaceAll("${EMQX_ETC_DIR}", () => home.etc)
  const included = new Map<string, HoconTable>()
  for (const [, path = ""] of text.matchAll(/^[ \t]*include[ \t]+(?:required\()?"([^"\n]+)"/gm)) {
    const other = includedPath(file, path, home)
    if (!within.includes(other)) included.set(path, yield* readHocon(other, [...within, resolve(file)], home))
  }
  const parsed = parseHocon(basename(file), text, (path) => included.get(path))
  return parsed instanceof HoconError
    ? yield* new TextFileUnreadable({ message: parsed.message, why: "unreadable" })
    : parsed
})

/** The access settings in the image of EMQX 4. Its internal listener is of no use outside of it. */
const ofImage: ReadonlyArray<FlatSetting> = [
  ["allow_anonymous", "true"],
  ["acl_nomatch", "allow"],
  ["acl_file", "etc/acl.conf"],
  ["broker.shared_subscription_strategy", "random"],
  ...Object.entries({ tcp: "1883", ssl: "8883", ws: "8083", wss: "8084" })
    .flatMap(([type, port]) => [[`listener.${type}.external`, port], [`listener.${type}.external.zone`, "external"]]),
  ...["ssl", "wss"].flatMap((type) =>
    ["cert", "key"].map((name) => [`listener.${type}.external.${name}file`, `etc/certs/${name}.pem`])
  )
].map(([key = "", value = ""]) => flatSetting("the image", key, value))

const readEmqx4 = Effect.fnUntraced(function* ({ file, home, variables }: Source, to: Conversion) {
  const all = [...file === undefined ? ofImage : yield* readLines(file, [], home), ...variablesAsLines(variables)]
  const lines = new Map(all.map((line) => [line.key, line]))
  // The data directory says which plugins and modules are on.
  const loaded = Effect.fnUntraced(function* (kind: string) {
    const line = lines.get(`${kind}.loaded_file`) ?? lines.get(`mqtt.${kind}.loaded_file`)
    const path = home.find(`etc/loaded_${kind}`) ?? home.find(line?.value ?? `data/loaded_${kind}`)
    if (path === undefined && line !== undefined) reportMissing(to, line, !home.isImage)
    return path === undefined ? "" : (yield* readTextFile(path)).replace(/%.*/g, "")
  })
  const plugins = (yield* loaded("plugins")).replace(/\{\s*\w+\s*,\s*false\s*\}|\btrue\b/g, "").match(/\w+/g) ?? []
  if (/emqx_mod_acl_internal\s*,\s*false/.test(yield* loaded("modules"))) {
    const line = lines.get("acl_file")
    if (line !== undefined) {
      to.close("authorization", line, "loaded_modules switches this file off; write authorization.sources")
    }
  }
  const loadedPlugins = plugins.map((name) => flatSetting("loaded_plugins", "loaded_plugins", name))
  const usesHttp = [lines.get("loaded_plugins"), ...loadedPlugins].some((line) => httpPlugin.test(line?.value ?? ""))
  const httpFile = home.find("etc/plugins/emqx_auth_http.conf") ?? home.find("etc/plugins/emq_auth_http.conf")
  // Variables win over the file of the plugin.
  const ofHttp = !usesHttp || httpFile === undefined
    ? []
    : (yield* readLines(httpFile, [], home)).filter(({ key }) => key === "" || !lines.has(key))
  const isEmq2 = all.some(({ key }) => /^mqtt\.(?:allow_anonymous|acl_|listener\.|session\.)/.test(key))
  return convertEmq(
    [...ofHttp, ...lines.values(), ...loadedPlugins],
    isEmq2 ? { ...home, release: 2 } : home,
    to
  )
})

const readLines = Effect.fnUntraced(function* (
  file: string,
  within: ReadonlyArray<string>,
  home: Installation
): Effect.fn.Return<ReadonlyArray<FlatSetting>, TextFileUnreadable, FileSystem.FileSystem> {
  const lines: Array<FlatSetting> = []
  for (const line of flattenLines(basename(file), yield* readTextFile(file))) {
    const other = line.key === "include" ? home.find(line.value) ?? includedPath(file, line.value, home) : undefined
    if (other === undefined) lines.push(line)
    else if (!within.includes(other)) lines.push(...yield* readLines(other, [...within, resolve(file)], home))
  }
  return lines
})

/** Reads the files of the original emqttd, and converts them. Its emqttd.config may name a file with rewrite rules. */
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
