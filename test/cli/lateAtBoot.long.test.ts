// What a service needs may come some time after boot: an address of a VPN, a database. The broker ends with a code after which the unit of
// systemd starts it again, and systemd never gives up.
import { assert, describe, it } from "@effect/vitest"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { projectRoot } from "../support/brokerCommand.ts"
import { freePort } from "../support/freePort.ts"
import { run } from "./EmqttdProcess.ts"

const unit = readFileSync(join(projectRoot, "packaging/emqttd.service"), "utf8")

/** The value of a key in a section of the unit. */
const unitValue = (section: string, key: string): string | undefined => {
  const text = unit.split(/^\[/m).find((one) => one.startsWith(`${section}]`)) ?? ""
  return new RegExp(`^${key}=(.*)$`, "m").exec(text)?.[1]
}

describe("the unit of systemd", () => {
  it("tries for ever", () => {
    assert.strictEqual(unitValue("Unit", "StartLimitIntervalSec"), "0")
    assert.strictEqual(unitValue("Service", "Restart"), "on-failure")
  })

  it.each<readonly [string, number, () => Promise<string>]>([
    // RFC 5737: no machine has it. It is only bound to.
    ["an address", 69, () => Promise.resolve(`[listeners.tcp]\naddress = "192.0.2.44"\nport = 0`)],
    ["a host name", 69, () => Promise.resolve(`[listeners.tcp]\naddress = "late.invalid"\nport = 0`)],
    [
      "the store's database",
      74,
      async () =>
        `[listeners.tcp]\naddress = "127.0.0.1"\nport = 0\n` +
        `[store]\nengine = "postgres"\nurl = "postgres://u:p@127.0.0.1:${await freePort()}/none"`
    ]
  ])("starts the broker again when %s is not there yet", async (_, exitCode, settings) => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-late-"))
    try {
      const file = join(folder, "emqttd.toml")
      writeFileSync(file, await settings())
      const { code, stderr } = await run(["--config", file, "--data", join(folder, "data")])
      assert.strictEqual(code, exitCode, stderr)
      assert.notInclude(unitValue("Service", "RestartPreventExitStatus")?.split(" "), String(code))
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  })
})
