// Reads what mosquitto.conf refers to, and converts the whole: the files of `include_dir`, the file of the plugin
// "dynamic security", and properties of this machine.
import { Effect, FileSystem, Result } from "effect"
import { hostname, networkInterfaces } from "node:os"
import { join } from "node:path"
import { type DynamicSecurity, parseDynamicSecurity } from "../../../../access/dynamicSecurity/parseDynamicSecurity.ts"
import { atOnce } from "../../../../base/otp/inSlices.ts"
import { ascending } from "../../../../base/std/collections.ts"
import { InputError } from "../../../../base/std/InputError.ts"
import { fileErrorReason } from "../../../../base/terminal/fileErrorReason.ts"
import { readTextFile } from "../../../../config/readTextFile.ts"
import type { Conversion } from "../Conversion.ts"
import { convertBridge } from "./convertBridge.ts"
import { convertGeneral } from "./convertGeneral.ts"
import { convertListeners } from "./convertListeners.ts"
import { convertSecurity } from "./convertSecurity.ts"
import { type MosquittoLine, mosquittoLines } from "./Options.ts"
import { type Machine, pluginOptionOf, sectionsOf } from "./sectionsOf.ts"

/** `hostName` is that of the machine on which Mosquitto ran. */
export const readMosquitto = Effect.fnUntraced(function* (
  main: ReadonlyArray<MosquittoLine>,
  to: Conversion,
  hostName: string = hostname()
) {
  const lines: Array<MosquittoLine> = []
  for (const line of main) lines.push(...(line.option === "include_dir" ? yield* included(line, to) : [line]))
  const dynamicSecurity = new Map<string, DynamicSecurity | InputError>()
  for (const { value: path } of lines.filter((line) => pluginOptionOf(line) === "config_file")) {
    const text = yield* Effect.result(readTextFile(path))
    dynamicSecurity.set(
      path,
      Result.isSuccess(text) ? atOnce(parseDynamicSecurity(path, text.success)) : new InputError(text.failure.message)
    )
  }
  const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ family }) => family === "IPv6"))
  return convertMosquitto(lines, { hostName, hasIpv6, dynamicSecurity }, to)
})

/** For Mosquitto 2.0 and 2.1, without I/O. Each line keeps its effect or is named in a note. */
export const convertMosquitto = (lines: ReadonlyArray<MosquittoLine>, machine: Machine, to: Conversion): Conversion => {
  const sections = sectionsOf(lines, to)
  const general = sections.general.options
  const listeners = convertListeners(to, sections.listeners, machine)
  convertSecurity(to, sections, listeners, machine)
  convertGeneral(to, sections)
  const context = { hostName: machine.hostName, ports: listeners.map(({ port }) => port), general }
  for (const bridge of sections.bridges) convertBridge(to, bridge, context)
  for (const options of [general, ...listeners.map((listener) => listener.options)]) options.noteRest()
  return to
}

/** Mosquitto sorts the files by their letters, and puts a capital letter before the same small one. */
const inOrder = (a: string, b: string): number => {
  const at = [...a].findIndex((letter, index) => letter !== b[index])
  const [left = "", right = ""] = at === -1 ? [a, b] : [a[at], b[at]]
  return ascending(left.toUpperCase(), right.toUpperCase()) || ascending(left, right)
}

/** Returns the names of a directory that `include_dir` reads, in its order. */
export const confFilesOf = (names: ReadonlyArray<string>): ReadonlyArray<string> =>
  names.filter((name) => name.endsWith(".conf")).toSorted(inOrder)

const included = Effect.fnUntraced(function* (line: MosquittoLine, to: Conversion) {
  const fs = yield* FileSystem.FileSystem
  const found = yield* Effect.result(fs.readDirectory(line.value))
  if (Result.isFailure(found)) {
    to.close(
      "listeners",
      line,
      `cannot read this directory: ${fileErrorReason(found.failure.reason.cause)}. Put it there, or remove this line`
    )
    return []
  }
  const lines: Array<MosquittoLine> = []
  for (const name of confFilesOf(found.success)) {
    const file = join(line.value, name)
    for (const one of mosquittoLines(name, yield* readTextFile(file))) lines.push({ ...one, file })
  }
  return lines
})

/** The lines of a Mosquitto that has only the plugin "dynamic security" with this file. */
export const linesForDynamicSecurity = (name: string, path: string): ReadonlyArray<MosquittoLine> =>
  mosquittoLines(name, `listener 1883\nplugin mosquitto_dynamic_security.so\nplugin_opt_config_file ${path}`)
    .map((line) => ({ ...line, location: name }))
