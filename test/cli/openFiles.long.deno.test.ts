// A broker that may open few files: the operator reads of it at the start, and its listeners share the slots as clients need them.
import { assert, describe, it } from "@effect/vitest"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onlyIf } from "../support/applicable.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess } from "./EmqttdProcess.ts"

describe("with ulimit -n 1024 and four listeners", onlyIf(process.platform === "linux"), () => {
  it("the log says so, and one listener takes 600 clients", async () => {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-files-"))
    const file = join(folder, "emqttd.toml")
    const listeners = ["tcp", "b", "c", "d"].map((name) => `[listeners.${name}]\naddress = "127.0.0.1"\nport = 0\n`)
    writeFileSync(file, listeners.join(""))
    const broker = new EmqttdProcess(["--config", file, "--data", join(folder, "data")], {
      within: ["sh", "-c", `ulimit -n 1024; exec "$@"`, "sh"]
    })
    const clients: Array<TestClient> = []
    try {
      await broker.told(/is ready/)
      assert.match(broker.stderr, /level=warn\S* msg="the limit of open files leaves room for few clients".*ulimit -n/)
      const port = Number(/listening: tcp:\/\/127\.0\.0\.1:(\d+) \(listeners\.c\)/.exec(broker.stderr)?.[1])
      for (let i = 0; i < 600; i++) {
        const client = await TestClient.open(port, 5, "tcp")
        clients.push(client)
        await client.connect({ clientId: `c${i}` })
      }
    } finally {
      for (const client of clients) client.drop()
      broker.kill()
      await broker.ended
      rmSync(folder, { recursive: true, force: true })
    }
  })
})
