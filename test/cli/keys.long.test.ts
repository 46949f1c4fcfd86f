// `emqttd ctl keys add` prints a command to try the key. The command works as it stands, for each role.
import { assert, it } from "@effect/vitest"
import { spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"

it("the command that keys add prints works for each role", async () => {
  const data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-keys-"))
  const settings = ["http.enabled=true", "http.port=0", "listeners.ws.enabled=false"].flatMap((one) => ["--set", one])
  const broker = new EmqttdProcess(["--host", "127.0.0.1", "--port", "0", "--data", data, ...settings])
  try {
    const [url] = await broker.told(/http:\/\/127\.0\.0\.1:\d+/)
    await broker.told(/is ready/)
    const roles = [["viewer"], ["administrator"], ["publisher"], ["publisher", "--topic", "it's/+/#"]]
    for (const [index, role] of roles.entries()) {
      const args = ["ctl", "keys", "add", `key-${index}`, "--role", ...role, "--data", data]
      const { stdout } = await (index === 0 ? run : runInProcess)(args)
      const [, command = ""] = /^ {2}(curl .*)$/m.exec(stdout) ?? []
      assert.include(command, `${url}/api/v1/`)
      const tried = spawnSync("sh", ["-c", command.replace("curl", "curl -sSf --noproxy '*'")], { encoding: "utf8" })
      assert.deepStrictEqual([tried.status, tried.stderr], [0, ""], command)
    }
  } finally {
    broker.kill()
    fs.rmSync(data, { recursive: true, force: true })
  }
})
