// The defaults that users meet: docs/reference/settings.md lists them all, and ordinary use reaches none of the limits.
import { assert, describe, it } from "@effect/vitest"
import { Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { generatedFiles } from "../../scripts/defaults.ts"
import { decodeSettings, defaultSettings } from "../../src/app/settings/catalog.ts"
import { parseSettings } from "../../src/config/parseSettings.ts"

const root = path.resolve(import.meta.dirname, "../..")
const read = (file: string): string => fs.readFileSync(path.join(root, file), "utf8")

const settingsOf = (text: string) => {
  const source = Result.getOrThrow(Result.mapError(parseSettings("e.toml", text), ({ message }) => new Error(message)))
  return Result.getOrThrow(Result.mapError(decodeSettings([source]), (errors) => new Error(JSON.stringify(errors))))
}

describe("the generated files", () => {
  it.each([...generatedFiles.keys()])("%s says what the source declares", (file) => {
    assert.strictEqual(read(file), generatedFiles.get(file), "run make settings")
  })
})

describe("the largest packet", () => {
  const MIB = 1024 * 1024

  it("is 16 MiB on a single node, and in a cluster what the other nodes accept", () => {
    assert.strictEqual(defaultSettings.connection.maxPacketSize, 16 * MIB)
    for (const text of ['[cluster]\npeers = ["unix:/b.sock"]', "[node]\nworkers = 2"]) {
      assert.strictEqual(settingsOf(text).connection.maxPacketSize, 8 * MIB - 256 * 1024)
    }
    const small = settingsOf('[cluster]\npeers = ["unix:/b.sock"]\nmax_frame = "2MiB"')
    assert.strictEqual(small.connection.maxPacketSize, 2 * MIB - 256 * 1024)
  })

  it("is the configured value, if there is one", () => {
    assert.strictEqual(
      settingsOf('[node]\nworkers = 2\n[connection]\nmax_packet_size = "1MiB"').connection.maxPacketSize,
      MIB
    )
  })
})
