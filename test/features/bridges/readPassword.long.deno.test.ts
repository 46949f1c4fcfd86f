// The password of a bridge comes from the settings, from a file or from a program.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Redacted, Result } from "effect"
import { spawnSync } from "node:child_process"
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "vitest"
import { readPassword } from "../../../src/features/bridges/remoteAccess.ts"
import { bridgeDefaults, type BridgeSettings } from "../../../src/features/bridges/settings/bridges.ts"
import { needs, onlyIf } from "../../support/applicable.ts"

const folder = mkdtempSync(join(tmpdir(), "emqttd-password-"))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const read = async (given: Partial<BridgeSettings>): Promise<string | undefined> => {
  const settings = { ...bridgeDefaults, name: "cloud", addresses: [], ...given }
  const result = await Effect.runPromise(Effect.result(readPassword(settings)))
  return Result.isSuccess(result) ? result.success : `failed: ${result.failure.message}`
}

const printed = (script: string, given: Partial<BridgeSettings> = {}) =>
  read({ passwordCommand: ["/bin/sh", "-c", script, "name", "$(echo x)"], ...given })

const command = "failed: bridges.cloud.password_command: /bin/sh"

describe("readPassword", () => {
  it("reads the settings and files", async () => {
    const file = join(folder, "password")
    writeFileSync(file, "from a file\n")
    assert.isUndefined(await read({}))
    assert.strictEqual(await read({ password: Redacted.make("secret") }), "secret")
    assert.strictEqual(await read({ password: Redacted.make(`file://${file}`) }), "from a file")
    assert.strictEqual(
      await read({ password: Redacted.make("file:///none/there") }),
      "failed: /none/there: no such file (bridges.cloud.password)"
    )
  })
})

describe("password_command", onlyIf(process.platform !== "win32"), () => {
  it("is the output without its line end, and arguments are no shell text", async () => {
    assert.strictEqual(await printed("printf ' to\\nken \\r\\n'"), " to\nken ")
    assert.strictEqual(await printed("printf '%s\\n' \"$1\""), "$(echo x)")
  })

  it("fails with the message of the program, and without the password", async () => {
    const script = "echo token-17; echo first >&2; echo 'no rights for token-17' >&2; exit 3"
    assert.strictEqual(await printed(script), `${command} ended with exit code 3: no rights for ********`)
    assert.strictEqual(await printed("kill -9 $$"), `${command} was ended by SIGKILL`)
    assert.strictEqual(
      await read({ passwordCommand: [join(folder, "none")] }),
      `failed: bridges.cloud.password_command: ${folder}/none does not exist. Write the whole path of the program`
    )
  })

  it("refuses an output that is empty, too long or not text", needs("cat"), async () => {
    assert.strictEqual(await printed("echo"), `${command} printed nothing`)
    assert.strictEqual(await printed("printf '\\377'"), `${command} printed text that is not UTF-8`)
    assert.strictEqual(await printed("exec cat /dev/zero"), `${command} printed more than 65535 bytes`)
  })

  it("does not wait longer than connect_timeout", needs("sleep"), async () => {
    assert.strictEqual(
      await printed("sleep 600", { connectTimeoutMillis: 300 }),
      `${command} did not end within 0.3 s (connect_timeout)`
    )
  })

  it("ends with all its processes when the bridge stops waiting", needs("sleep", "mv", "ps"), async () => {
    const file = join(folder, "pid")
    const passwordCommand = ["/bin/sh", "-c", `sleep 600 & echo $! > ${file}.new; mv ${file}.new ${file}; wait`]
    const settings = { ...bridgeDefaults, name: "cloud", addresses: [], passwordCommand, connectTimeoutMillis: 600_000 }
    const fiber = Effect.runFork(readPassword(settings))
    while (!existsSync(file)) await shortly()
    await Effect.runPromise(Fiber.interrupt(fiber))
    const pid = readFileSync(file, "utf8").trim()
    // An ended process may still wait for its parent to notice.
    const state = () => spawnSync("ps", ["-o", "stat=", "-p", pid], { encoding: "utf8" }).stdout.trim()
    while (!/^Z?$/.test(state().slice(0, 1))) await shortly()
  })
})

const shortly = () => new Promise((resolve) => setTimeout(resolve, 20))
