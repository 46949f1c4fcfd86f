// Nodes of one machine without a configured secret: those of one user find each other's secret, and nobody else does.
import { afterEach, assert, beforeEach, describe, it } from "@effect/vitest"
import { execFileSync } from "node:child_process"
import {
  chmodSync,
  chownSync,
  copyFileSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { localSecretIn, readLocalSecret } from "../../src/cluster/links/localSecret.ts"
import { needs } from "../support/applicable.ts"
import { LinkedNode, type LinkedOptions, until } from "./LinkedNode.ts"

let directory = ""
const nodes: Array<LinkedNode> = []
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "emqttd-secret-"))
})
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close()
  rmSync(directory, { recursive: true, force: true })
})

const folder = (name: string): string => {
  const made = join(directory, name)
  mkdirSync(made, { recursive: true })
  return made
}

const node = async (name: string, options: LinkedOptions = {}): Promise<LinkedNode> => {
  const made = new LinkedNode(name, { secrets: [], localSecret: await localSecretIn(folder(name)), ...options })
  nodes.push(await made.listen())
  return made
}

describe("the secret in the data directory", () => {
  it("is created once, and only this user can read it", async () => {
    const [first, second] = [await localSecretIn(directory), await localSecretIn(directory)]
    assert.deepStrictEqual([first.file, first.text], [second.file, second.text])
    assert.match(first.text, /^[0-9a-f]{64}$/)
    assert.strictEqual(statSync(first.file).mode & 0o777, 0o600)
    assert.strictEqual(await readLocalSecret(first.file), first.text)
  })

  it("is never read from another kind of file, whatever path another process names", needs("mkfifo"), async () => {
    const { file } = await localSecretIn(folder("own"))
    const copy = (name: string, change: (copied: string) => void): string => {
      const copied = join(folder(name), "cluster-secret")
      copyFileSync(file, copied)
      chmodSync(copied, 0o600)
      change(copied)
      return copied
    }
    const other = join(directory, "another-name")
    linkSync(file, other)
    const link = join(folder("link"), "cluster-secret")
    symlinkSync(file, link)
    const pipe = join(folder("pipe"), "cluster-secret")
    execFileSync("mkfifo", ["-m", "600", pipe])
    mkdirSync(join(folder("folder"), "cluster-secret"))
    const wrong = [
      ...[other, link, pipe, join(directory, "folder", "cluster-secret"), join(directory, "none", "cluster-secret")],
      copy("readable", (copied) => chmodSync(copied, 0o640)),
      copy("longer", (copied) => writeFileSync(copied, "more", { flag: "a" })),
      copy("no secret", (copied) => writeFileSync(copied, `${"x".repeat(64)}\n`)),
      `${file}\0`
    ]
    if (process.getuid?.() === 0) wrong.push(copy("of another user", (copied) => chownSync(copied, 65_534, 65_534)))
    for (const one of wrong) assert.isUndefined(await readLocalSecret(one), one)
    assert.isDefined(await readLocalSecret(copy("untouched", () => {})))
  })

  it("admits only nodes that can read it", async () => {
    const [a, b] = [await node("a"), await node("b")]
    b.call(a)
    await until(() => a.seen.length > 0 && b.seen.length > 0)
    assert.deepStrictEqual([a.seen, b.seen], [["up b v3"], ["up a v3"]])
    // As for a process of another user: it can read none of the files that a names.
    const c = await node("c", { localSecret: { file: join(directory, "nobody", "cluster-secret"), text: "made up" } })
    a.call(c)
    await until(() => a.logged.some((line) => line.includes("node refused")))
    assert.match(
      a.logged.join("\n"),
      /different cluster secret","hint":"nodes of several users .* need cluster\.secret_file/
    )
    assert.isFalse(c.seen.includes("up a v3"))
  })

  it("works for nodes of one user on file systems with other owners or permissions", async () => {
    const shown = async (name: string) => {
      const { file, text } = await localSecretIn(folder(name))
      chmodSync(file, 0o755)
      const { dev, mode, uid } = statSync(file)
      return { file, text, writtenAs: { dev, mode, uid } }
    }
    const [one, other] = [await shown("shown a"), await shown("shown b")]
    const [a, b] = [await node("a", { localSecret: one }), await node("b", { localSecret: other })]
    b.call(a)
    await until(() => a.seen.length + b.logged.filter((line) => line.includes("refused")).length > 0)
    assert.deepStrictEqual(a.seen, ["up b v3"])
    const { writtenAs } = one
    for (const another of [{ uid: writtenAs.uid + 1 }, { dev: writtenAs.dev + 1 }, { mode: writtenAs.mode ^ 1 }]) {
      assert.isUndefined(await readLocalSecret(one.file, { ...writtenAs, ...another }))
    }
  })

  it("a node with a configured secret and one without refuse each other, and log the reason", async () => {
    const [a, configured] = [await node("a"), await node("b", { secrets: ["s3cret"] })]
    a.call(configured)
    await until(() => a.logged.length > 0)
    assert.match(a.logged.join(), /different cluster secret","hint":"a has no cluster\.secret_file, b has one/)
    configured.call(a)
    await until(() => configured.logged.some((line) => line.includes("node refused")))
    assert.match(
      configured.logged.join("\n"),
      /node refused.*different cluster secret","hint":"a has no cluster\.secret_file, b has one/
    )
  })
})
