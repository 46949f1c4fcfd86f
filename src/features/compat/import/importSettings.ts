// `emqttd import`: converts the settings file of another broker to TOML, and writes the result to standard output or a
// new file.
import { Console, Effect, FileSystem, Result } from "effect"
import { lookup } from "node:dns/promises"
import { existsSync } from "node:fs"
import { networkInterfaces } from "node:os"
import { basename, dirname, resolve } from "node:path"
import { unixPath } from "../../../base/platform/hostPort.ts"
import { isWithin, networksOf } from "../../../base/platform/network.ts"
import { ExitCode, exitWith } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { standardStream } from "../../../base/terminal/standardStreams.ts"
import { tlsFindings } from "../../../broker/listener/certificates/tlsFindings.ts"
import { type Catalog, catalogOf } from "../../../config/Catalog.ts"
import { emqxReleaseOf, otherBroker } from "../../../config/otherBrokers.ts"
import { readTextFile } from "../../../config/readTextFile.ts"
import type { Settings } from "../../../config/Settings.ts"
import { accessErrors, certificateErrors } from "../../../manage/config/stored/fileErrors.ts"
import { Conversion } from "./Conversion.ts"
import { convertRewriteFile } from "./convertTopics.ts"
import { installationAround } from "./emqx/Installation.ts"
import { readCompose, readEnvFile } from "./emqx/readContainer.ts"
import { readEmqx, readOriginal } from "./emqx/readEmqx.ts"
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

/**
 * Runs the checks of a start on the result, and closes or leaves out what fails. So the broker can start with it on
 * this machine, if it can get its ports and its data directory.
 */
export const ensureStart = Effect.fnUntraced(function* (to: Conversion) {
  const settings = to.validSettings()
  yield* checkAddresses(to, settings)
  for (const { key, message } of yield* certificateErrors(settings)) {
    to.close(`listeners.${key.split(".")[1]}`, to.lineOf(key), `${message}; correct the file or its path`)
  }
  for (const { message, setting } of yield* tlsFindings(to.validSettings())) to.noteAbout(setting, message)
  // An authenticator may name a listener that is closed by now.
  for (const { key, message } of yield* accessErrors(to.validSettings())) {
    to.close(
      key === "authorization.sources" ? "authorization" : "authentication",
      to.lineOf(key),
      `${message}; correct the file or its path`
    )
  }
  yield* checkEach(to, settings, "message_rules", "rule")
  yield* checkEach(to, settings, "kafka_sources", "source")
  return to
})

/** Lets a feature check each of its named tables alone, and leaves out those with an error. */
const checkEach = Effect.fnUntraced(function* (to: Conversion, settings: Settings, kind: string, noun: string) {
  const catalog = catalogOf(settings)
  if (!catalog.has(kind)) return
  const [tables, checks] = [settings[kind], catalog.sections[kind].declaredBy?.fileChecks]
  if (checks === undefined || !Array.isArray(tables)) return
  for (const table of tables) {
    const { errors, warnings } = yield* Effect.promise(checks.load)
    const path = `${kind}.${table.name}`
    const alone = { ...settings, [kind]: [table] }
    const found = errors === undefined ? [] : yield* errors(alone, "report")
    const why = found.map(({ key, line, message }) => line ?? `${key}: ${message}`).join("; ")
    if (found.length > 0) to.leaveOut(path, `the ${noun} is left out: ${why}`)
    else for (const warning of warnings === undefined ? [] : yield* warnings(alone)) to.noteAbout(path, warning)
  }
})

/** "0.0.0.0" takes its port on all addresses of IPv4 and on ::1. "::" takes it on all addresses. */
const covers = (wide: string, other: string): boolean =>
  wide === other || wide === "::" || (wide === "0.0.0.0" && (other === "::1" || !other.includes(":")))

/** Binds nothing, because the other broker may still have the ports. */
const checkAddresses = Effect.fnUntraced(function* (to: Conversion, { listeners }: Settings) {
  const interfaces = new Map(Object.entries(networkInterfaces()))
  const own = [...interfaces.values()].flatMap((all = []) => all.map(({ address }) => address))
  const local = networksOf([...own, "127.0.0.0/8", "0.0.0.0", ...own.some((one) => one.includes(":")) ? ["::"] : []])
  const taken: Array<{ readonly name: string; readonly ip: string; readonly port: number }> = []
  for (const { address, name, port } of listeners.filter(({ enabled }) => enabled)) {
    const path = `listeners.${name}.address`
    const close = (why: string) => to.close(`listeners.${name}`, to.lineOf(path), why)
    const socket = unixPath(address)
    if (socket !== undefined) {
      if (!existsSync(dirname(socket))) close(`create the directory ${dirname(socket)}`)
      continue
    }
    const ofInterface = interfaces.get(address)?.find(({ family }) => family === "IPv4")?.address
    if (ofInterface !== undefined) {
      to.set(path, ofInterface)
      to.noteAbout(path, `emqttd binds to addresses, so the import takes ${ofInterface} for the interface ${address}`)
    }
    const ip = ofInterface ?? (yield* Effect.promise(() => lookup(address).then((found) => found.address, () => "")))
    const other = taken.find((one) => port !== 0 && one.port === port && (covers(one.ip, ip) || covers(ip, one.ip)))
    if (!isWithin(local, ip)) close(`${address} is no address or interface of this machine; correct ${path}`)
    else if (other !== undefined) close(`listeners.${other.name} has the same port; choose another one`)
    else taken.push({ name, ip, port })
  }
})
