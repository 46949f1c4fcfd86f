import { afterAll, assert, beforeAll, beforeEach, describe, it } from "@effect/vitest"
import { execFileSync, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import {
  checkDataFile,
  createDataFile,
  createDataFolder,
  readDataFile,
  replaceDataFile
} from "../../../src/base/platform/dataFiles.ts"
import { onlyIf } from "../../support/applicable.ts"

let top = ""
let folder = ""
let victim = ""
beforeAll(() => {
  top = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-files-"))
})
afterAll(() => fs.rmSync(top, { recursive: true, force: true }))
beforeEach(() => {
  folder = fs.mkdtempSync(path.join(top, "data-"))
  victim = path.join(folder, "victim")
  fs.writeFileSync(victim, "precious")
})

const isRoot = process.getuid?.() === 0
const hasSetpriv = spawnSync("setpriv", ["--version"]).status === 0
const linkTo = (target: string, name: string): string => {
  const link = path.join(folder, name)
  fs.symlinkSync(target, link)
  return link
}

describe("files in the data directory", () => {
  it("only the owner can read a new file, and an existing file is never replaced by it", () => {
    const file = path.join(folder, "secret")
    assert.isTrue(createDataFile(file, "one"))
    assert.strictEqual(fs.statSync(file).mode & 0o777, 0o600)
    assert.isFalse(createDataFile(file, "two"))
    assert.strictEqual(readDataFile(file), "one")
    assert.isUndefined(readDataFile(path.join(folder, "none")))
  })

  it("does not follow links when it writes, reads or creates files", () => {
    assert.isFalse(createDataFile(linkTo(victim, "a"), "changed"))
    assert.isFalse(createDataFile(linkTo(path.join(folder, "nowhere"), "b"), "changed"))
    assert.throws(() => readDataFile(path.join(folder, "a")), /a: this is a symbolic link/)
    assert.strictEqual(fs.readFileSync(victim, "utf8"), "precious")
    assert.isFalse(fs.existsSync(path.join(folder, "nowhere")))
  })

  it("replacing a file does not change the targets of links at its name and its temporary name", () => {
    const file = linkTo(victim, "epoch")
    linkTo(victim, "epoch.new")
    replaceDataFile(file, "5\n")
    assert.strictEqual(readDataFile(file), "5\n")
    assert.strictEqual(fs.readFileSync(victim, "utf8"), "precious")
    assert.deepStrictEqual(fs.readdirSync(folder).toSorted(), ["epoch", "victim"])
  })

  it("accepts the operator's own link for SQLite, but no directory", () => {
    checkDataFile(linkTo(victim, "own"))
    checkDataFile(path.join(folder, "none"))
    assert.throws(() => checkDataFile(folder), /this is a directory/)
  })

  it("SQLite may not follow another user's link", onlyIf(isRoot), () => {
    const link = linkTo(victim, "foreign")
    fs.lchownSync(link, 65534, 65534)
    const calledBy = (sudoUser: number | undefined) => () => ({ sudoUser, isContainer: false })
    assert.throws(() => checkDataFile(link, calledBy(undefined)), /this is a symbolic link/)
    assert.throws(() => checkDataFile(link, calledBy(1000)), /this is a symbolic link/)
    checkDataFile(link, calledBy(65534))
  })

  it("root that may not open the files of others keeps what it creates", onlyIf(isRoot), (context) => {
    context.skip(!hasSetpriv, "setpriv not found")
    fs.chownSync(folder, 120, 121)
    fs.chmodSync(folder, 0o777)
    const file = path.join(folder, "new")
    const module = path.resolve(import.meta.dirname, "../../../src/base/platform/dataFiles.ts")
    const script = `import { createDataFile, readDataFile } from ${JSON.stringify(module)}
createDataFile(${JSON.stringify(file)}, "kept")
process.stdout.write(readDataFile(${JSON.stringify(file)}) ?? "")`
    const capabilities = ["--bounding-set=-all,+chown", "--inh-caps=-all"]
    const evaluate = process.versions["deno"] === undefined ? "-e" : "eval"
    const run = [...capabilities, process.execPath, evaluate, script]
    assert.strictEqual(execFileSync("setpriv", run, { encoding: "utf8" }), "kept")
    assert.strictEqual(fs.statSync(file).uid, 0)
  })

  it(
    "what root creates belongs to the owner of the directory, and what it replaces to the old owner",
    onlyIf(isRoot),
    () => {
      const file = path.join(folder, "epoch")
      fs.chownSync(folder, 120, 121)
      createDataFile(file)
      assert.deepStrictEqual([fs.statSync(file).uid, fs.statSync(file).gid], [120, 121])
      const worker = path.join(folder, "worker-2")
      createDataFolder(worker)
      createDataFile(path.join(worker, "epoch"))
      for (const made of [worker, path.join(worker, "epoch")]) assert.strictEqual(fs.statSync(made).uid, 120)
      fs.chownSync(file, 122, 123)
      replaceDataFile(file, "1")
      assert.deepStrictEqual([fs.statSync(file).uid, fs.statSync(file).gid], [122, 123])
    }
  )
})
