// What the tests of `emqttd import` share: conversions of texts, and a broker that runs with the result of the command.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert } from "@effect/vitest"
import { Console, Effect, Result } from "effect"
import * as Toml from "effect/encoding/Toml"
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { catalog, decodeSettings } from "../../../../src/app/settings/catalog.ts"
import { Conversion } from "../../../../src/features/compat/import/Conversion.ts"
import { HoconError, type HoconTable, parseHocon } from "../../../../src/features/compat/import/emqx/parseHocon.ts"
import { importSettings } from "../../../../src/features/compat/import/importSettings.ts"
import { mosquittoLines } from "../../../../src/features/compat/import/mosquitto/Options.ts"
import { convertMosquitto } from "../../../../src/features/compat/import/mosquitto/readMosquitto.ts"
import type { Machine } from "../../../../src/features/compat/import/mosquitto/sectionsOf.ts"
import { parseSettings } from "../../../../src/config/parseSettings.ts"
import { EmqttdProcess, run } from "../../../cli/EmqttdProcess.ts"

/** The tables of the result, which has to be valid, and its notes. */
export const read = (toml: string) => {
  const settings = Result.getOrThrow(decodeSettings([Result.getOrThrow(parseSettings("a.toml", toml))]))
  const tree = JSON.parse(JSON.stringify(Result.getOrThrow(Toml.parse(toml))))
  return { settings, tree, notes: toml.split("\n").filter((line) => line.startsWith("#   ")) }
}

export const hocon = (text: string): HoconTable => {
  const parsed = parseHocon("emqx.conf", text)
  if (parsed instanceof HoconError) throw parsed
  return parsed
}

export const mosquittoOn = (machine: Partial<Machine>, lines: ReadonlyArray<string>) => {
  const whole: Machine = { hostName: "barn", hasIpv6: true, dynamicSecurity: new Map(), ...machine }
  const toml = convertMosquitto(mosquittoLines("m.conf", lines.join("\n")), whole, new Conversion(catalog, "m.conf"))
    .toToml()
  const { notes, tree } = read(toml)
  const isOfDefault = (note: string) => /[:,] without \w+ {2}\(/.test(note)
  return { toml, tree, notes: notes.filter((note) => !isOfDefault(note)), defaults: notes.filter(isOfDefault) }
}

/** `defaults` has the notes about absent options, and `notes` the others. */
export const mosquitto = (...lines: ReadonlyArray<string>) => mosquittoOn({}, lines)

/** Imports the first of these files in this process. `closed` is the first part of the summary. */
export const importFiles = async (files: Record<string, string>, given?: ImportFolder) => {
  const folder = given ?? new ImportFolder()
  try {
    const [file = ""] = Object.entries(files).map(([name, text]) => folder.write(name, text))
    let toml = ""
    await Effect.runPromise(
      importSettings(catalog, file, undefined).pipe(
        Effect.provideService(Console.Console, { ...console, log: (text) => void (toml = text) }),
        Effect.provide(NodeFileSystem.layer)
      )
    )
    const closed = /^(?:#.*\n){3}# CLOSED.*\n((?:# {3}.*\n)+)/.exec(toml)?.[1] ?? ""
    return { ...read(given === undefined ? toml.replaceAll(folder.path, "") : toml), closed }
  } finally {
    if (given === undefined) await folder.remove()
  }
}

/** A folder in which the command runs, and then the broker. */
export class ImportFolder {
  readonly path = mkdtempSync(join(tmpdir(), "emqttd-import-"))
  #broker: EmqttdProcess | undefined

  /** Returns the whole path. */
  write(name: string, content: string | Uint8Array): string {
    const file = join(this.path, name)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, content, { mode: 0o600 })
    return file
  }

  /** Returns the settings, which `emqttd check` has accepted. */
  async convert(name: string): Promise<string> {
    const options = { cwd: this.path }
    assert.deepInclude(await run(["import", name, "--output", "emqttd.toml"], options), { code: 0, stderr: "" })
    const { code, stderr } = await run(["check"], options)
    assert.strictEqual(code, 0, stderr)
    return readFileSync(join(this.path, "emqttd.toml"), "utf8")
  }

  async start(): Promise<EmqttdProcess> {
    this.#broker = new EmqttdProcess([], { cwd: this.path })
    await this.#broker.told(/is ready/)
    return this.#broker
  }

  async remove(): Promise<void> {
    this.#broker?.kill()
    await this.#broker?.ended
    rmSync(this.path, { recursive: true, force: true })
  }
}
