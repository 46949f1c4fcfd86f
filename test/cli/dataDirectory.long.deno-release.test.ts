import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { claimDataDirectory } from "../../src/base/terminal/dataDirectory.ts"
import { onlyIf } from "../support/applicable.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"

let directory = ""
let victim = ""
beforeAll(() => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-foreign-"))
  victim = path.join(directory, "victim")
  fs.writeFileSync(victim, "precious")
})
afterAll(() => fs.rmSync(directory, { recursive: true, force: true }))

const isRoot = process.getuid?.() === 0
const nobody = 65534

const foreignData = (name: string, links: ReadonlyArray<string>): string => {
  const data = path.join(directory, name)
  fs.mkdirSync(data)
  fs.chownSync(data, nobody, nobody)
  for (const link of links) {
    fs.symlinkSync(victim, path.join(data, link))
    fs.lchownSync(path.join(data, link), nobody, nobody)
  }
  return data
}

const args = (data: string) => ["--host", "127.0.0.1", "--port", "0", "--data", data]
// As in a container, where such a directory is used with a warning.
const environment = { KUBERNETES_SERVICE_HOST: "127.0.0.1" }

describe("a data directory of another user", onlyIf(isRoot), () => {
  it("is used with a warning in a container, and the links in it are not followed", async () => {
    const data = foreignData("links", ["cluster-epoch.new", "store.alive"])
    const emqttd = new EmqttdProcess(
      [...args(data), "--cluster-listen", `unix:${directory}/cluster.sock`],
      { cwd: directory, environment }
    )
    try {
      await emqttd.told(/is ready/)
      assert.match(
        emqttd.stderr,
        /level=warning msg="other users can change the data directory".*symbolic link of user 65534/
      )
      emqttd.signal("SIGTERM")
      assert.strictEqual((await emqttd.ended).code, 0)
      assert.strictEqual(fs.readFileSync(victim, "utf8"), "precious")
    } finally {
      emqttd.kill()
    }
  })

  it.effect("with links in it ends the start of root with 78 outside of a container", () =>
    Effect.gen(function* () {
      const here = { sudoUser: undefined, isContainer: false }
      const refused = yield* Effect.flip(claimDataDirectory(foreignData("refused", ["cluster-epoch.new"]), false, here))
      assert.strictEqual(refused.code, 78)
      const data = foreignData("warned", [])
      assert.strictEqual(yield* claimDataDirectory(data, false, here), data)
    }))

  it("with a link in place of the store ends the start with 74 and names it", async () => {
    for (const name of ["store.sqlite", "store.sqlite.lock"]) {
      const data = foreignData(`with-${name}`, [name])
      const { code, stderr } = await run(args(data), { cwd: directory, environment })
      assert.strictEqual(code, 74, stderr)
      assert.include(stderr, `${path.join(data, name)}: this is a symbolic link`)
      assert.strictEqual(fs.readFileSync(victim, "utf8"), "precious")
    }
  })
})
