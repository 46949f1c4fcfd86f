import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { loadSettings } from "../../src/app/settings/catalog.ts"
import { locateNode } from "../../src/cli/ctl/locateNode.ts"
import { filesOf, lostSettings } from "../../src/config/loadSettings.ts"

const inflight = (value: number | string) => `[session]\nmax_inflight = ${value}\n`

/** A directory with these files. The first one is the config file. */
const installed = (files: Record<string, string>, directory = "emqttd") => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), "drop-ins-"))
  onTestFinished(() => fs.rmSync(root, { recursive: true }))
  const at = (name: string) => path.join(root, directory, name)
  const write = (name: string, text: string) => {
    fs.mkdirSync(path.dirname(at(name)), { recursive: true })
    fs.writeFileSync(at(name), text)
  }
  for (const [name, text] of Object.entries(files)) write(name, text)
  const load = Effect.provide(
    loadSettings({ file: at(Object.keys(files)[0] ?? ""), environment: {} }),
    NodeFileSystem.layer
  )
  const short = (lines: ReadonlyArray<string | undefined>) => lines.map((line) => line?.replaceAll(at("/"), ""))
  return { at, write, load, short, errors: Effect.map(Effect.flip(load), ({ errors }) => short(errors)) }
}

describe("conf.d", () => {
  it.effect("is read in the order of the names, without leftovers", () =>
    Effect.gen(function* () {
      const leftovers = ["z.toml~", "z.toml.dpkg-old", "z.toml.rpmsave", ".z.toml", "README", "z.yaml"]
      const { at, load, short } = installed({
        "emqttd.toml": `${inflight(1)}[log]\nlevel = "debug"`,
        "conf.d/20-b.toml": `\n${inflight(3)}`,
        "conf.d/10-a.toml": inflight(2),
        "conf.d/..data/30-c.toml": "[node]\nname = 'a@b'",
        ...Object.fromEntries(leftovers.map((name) => [`conf.d/${name}`, "broken"]))
      })
      fs.symlinkSync("..data/30-c.toml", at("conf.d/30-c.toml"))
      const loaded = yield* load
      const { log, node, session } = loaded.settings
      assert.deepStrictEqual([session.maxInflight, log.level, node.name], [3, "debug", "a@b"])
      assert.strictEqual(
        short(filesOf(loaded)).join(),
        "emqttd.toml,conf.d/10-a.toml,conf.d/20-b.toml,conf.d/30-c.toml"
      )
      assert.deepStrictEqual(short([loaded.originOf(["session", "max_inflight"])]), ["conf.d/20-b.toml:3"])
      assert.deepStrictEqual(short(loaded.warnings), ["conf.d/z.yaml is not read: its name must end in .toml"])
    }))

  it.effect("belongs only to emqttd/emqttd.toml", () =>
    Effect.gen(function* () {
      for (const [directory, file] of [["mosquitto", "emqttd.toml"], ["emqttd", "second.toml"]] as const) {
        const { settings, warnings } = yield* installed({ [file]: inflight(1), "conf.d/a.toml": "x" }, directory).load
        assert.strictEqual(settings.session.maxInflight, 1)
        assert.match(warnings.join(), /conf\.d is not read/)
        assert.isEmpty((yield* installed({ [file]: "", "conf.d/a.conf": "x" }, directory).load).warnings)
        assert.isEmpty((yield* installed({ [file]: "", "conf.d": "x" }, directory).load).warnings)
      }
    }))

  it.effect("has errors with their own file and line", () =>
    Effect.gen(function* () {
      const { errors, write } = installed({
        "emqttd.toml": "",
        "conf.d/a.toml": "\n\n[x]",
        "conf.d/b.toml": inflight(-1)
      })
      const places = Effect.map(errors, (lines) => lines.map((line) => line?.split(": ")[0]))
      assert.deepStrictEqual(yield* places, ["conf.d/a.toml:3", "conf.d/b.toml:2"])
      write("conf.d/b.toml", "\n[")
      assert.deepStrictEqual(yield* places, ["conf.d/b.toml:2"])
    }))

  it.effect("is an error if it cannot be read", () =>
    Effect.gen(function* () {
      const { at, errors } = installed({ "emqttd.toml": "" })
      fs.symlinkSync("gone", at("conf.d"))
      assert.deepStrictEqual(yield* errors, ["conf.d: no such file"])
      fs.mkdirSync(at("gone/a.toml"), { recursive: true })
      fs.symlinkSync("gone", at("conf.d/b.toml"))
      assert.deepStrictEqual(yield* errors, ["conf.d/a.toml: is a directory", "conf.d/b.toml: no such file"])
    }))

  it.effect("warns if a list of tables replaces another", () =>
    Effect.gen(function* () {
      const user = (name: string) => `[[quotas.users]]\nname = "${name}"`
      const { load, short } = installed({ "emqttd.toml": user("ann"), "conf.d/a.toml": user("bob") })
      const { settings, warnings } = yield* load
      assert.deepStrictEqual(settings.quotas.users.map(({ name }) => name), ["bob"])
      assert.match(short(warnings).join(), /^conf.d\/a.toml:1: quotas.users replaces the list of emqttd.toml:1/)
    }))

  it.effect("may lose a file at a reload, but a file may not become empty", () =>
    Effect.gen(function* () {
      const { at, load, write } = installed({ "emqttd.toml": "", "conf.d/a.toml": inflight(2) })
      const inForce = yield* load
      write("conf.d/a.toml", "")
      assert.match(lostSettings(inForce, yield* load) ?? "", /a\.toml: empty/)
      fs.rmSync(at("conf.d/a.toml"))
      assert.isUndefined(lostSettings(inForce, yield* load))
    }))

  it.effect("tells ctl the data directory, although another file is broken", () =>
    Effect.gen(function* () {
      const { at } = installed({ "emqttd.toml": "", "conf.d/a.toml": "[node]\ndata_dir = '/a'", "conf.d/b.toml/c": "" })
      const settings = yield* Effect.provide(locateNode(at("emqttd.toml"), []), NodeFileSystem.layer)
      assert.strictEqual(settings?.node.dataDir, "/a")
    }))
})
