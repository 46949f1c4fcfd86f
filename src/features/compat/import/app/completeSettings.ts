// `emqttd import --for-app`: adds the optional parts to the settings of the app for Home Assistant, which cannot import
// the broker's code. Each part has to pass the checks of a start. One that fails is left out with a warning.
import { Console, Effect, Result, Schema } from "effect"
import { parsePasswordHash } from "../../../../access/authentication/passwords/PasswordHash.ts"
import { unsupported } from "../../../../access/authentication/passwords/verifyPassword.ts"
import { userOnLine } from "../../../../access/authenticators/passwordFileParser.ts"
import { readRoundedJson } from "../../../../base/platform/json/readJson.ts"
import { ExitCode, exitWith } from "../../../../base/terminal/Exit.ts"
import type { Catalog } from "../../../../config/Catalog.ts"
import { decodeSettings } from "../../../../config/decodeSettings.ts"
import { readTextFile } from "../../../../config/readTextFile.ts"
import { fileSource, mergeTrees, type Tree, valueAt } from "../../../../config/SettingsSource.ts"
import { certificateErrors } from "../../../../manage/config/stored/fileErrors.ts"
import { convertCustomize } from "./convertCustomize.ts"

const Table = Schema.Record(Schema.String, Schema.Unknown)

const Request = Schema.Struct({
  /** The settings that the app always has. They win over those of the folder. */
  settings: Table,
  /** The listeners with TLS. */
  secure: Schema.optional(Table),
  /** The folder of the option `customize`. */
  folder: Schema.optional(Schema.String),
  /** The ports of the app, with its plain MQTT port first. */
  ports: Schema.Array(Schema.Number),
  /** The passwords that the options give as hashes. */
  hashes: Schema.Array(Schema.String)
})

const errorsOf = (catalog: Catalog, tree: Tree) =>
  Result.match(decodeSettings(catalog, [fileSource("", tree, new Map())]), {
    onFailure: (errors) => Effect.succeed(errors.map(({ message, path }) => `${path}: ${message}`)),
    onSuccess: (settings) => Effect.map(certificateErrors(settings), (errors) => errors.map(({ message }) => message))
  })

const isUsable = (text: string): boolean => {
  const hash = parsePasswordHash(text)
  return hash !== undefined && unsupported(hash) === undefined
}

/** The broker has only one password file, so the app adds these users to its own. */
const usersIn = (text: string) =>
  text.split("\n").flatMap((line) => {
    const username = userOnLine(line)
    return username === undefined ? [] : [{ username, hash: line.split(":")[1]?.trim() ?? "" }]
  })

export const completeSettings = Effect.fnUntraced(function* (catalog: Catalog, request: typeof Request.Type) {
  const { folder, hashes, ports, secure } = request
  const custom = folder === undefined ? undefined : yield* convertCustomize(catalog, folder, ports)
  const { auth_password_file: passwords, ...protecting }: Tree = custom?.protecting ?? {}
  const warnings = (custom?.warnings ?? []).map((warning) => `option customize: ${warning}`)
  let settings = mergeTrees(protecting, request.settings)
  if (protecting["auth_dynamic_security"] !== undefined) {
    const links = [valueAt(settings, ["authentication", "links"])].flat().toSpliced(1, 0, "dynamic_security")
    settings = mergeTrees(settings, { authentication: { links } })
  }
  const parts = [
    [secure && { listeners: secure }, "the TLS ports stay closed"],
    [custom?.optional, "option customize: its limits, bridges and listeners are left out"]
  ] as const
  for (const [part, effect] of parts) {
    if (part === undefined) continue
    const [error] = yield* errorsOf(catalog, mergeTrees(part, settings))
    if (error === undefined) settings = mergeTrees(part, settings)
    else warnings.push(`${effect}: ${error}`)
  }
  const passwordFile = valueAt(passwords, ["path"])
  const refusals = custom?.refusals ?? []
  return {
    settings,
    users: typeof passwordFile === "string" && refusals.length === 0 ? usersIn(yield* readTextFile(passwordFile)) : [],
    unusableHashes: hashes.filter((hash) => !isUsable(hash)),
    rulesLine: custom?.rulesLine,
    unread: custom?.unread ?? [],
    warnings,
    refusals
  }
})

/** Reads the request from a file, and prints the response. Both are JSON. */
export const printCompleteSettings = (catalog: Catalog, file: string) =>
  readTextFile(file).pipe(
    Effect.flatMap((text) => Schema.decodeUnknownEffect(Request)(readRoundedJson(text))),
    Effect.flatMap((request) => completeSettings(catalog, request)),
    Effect.catch(({ message }) => exitWith(ExitCode.Configuration, [`emqttd: ${message}`])),
    Effect.flatMap((response) => Console.log(JSON.stringify(response)))
  )
