// The commands in the pages about HTTP, metrics and ctl work as they stand there, against a real broker.
//
// A block runs if it is marked as `sh` and has a line that begins with `curl` or `emqttd ctl`. Every command has to succeed, and
// curl has to get a status below 400. Blocks with another mark, such as `console`, do not run. These names are replaced:
//
//   http://127.0.0.1:18083    the HTTP address of the broker
//   data/                     its data directory
//   NAME:SECRET               an API key; the name can be any word
//   ann:PASSWORD              an MQTT user, as it is
//
// `curl -N` follows a stream without end, so it stops after two seconds.
// The client meter-17 is connected, and `emqttd` finds the broker by itself.
// Invariant: an example reaches no other machine and no other port. One that names another address fails before it runs
// (exampleError.ts).
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { EmqttdProcess, run } from "../cli/EmqttdProcess.ts"
import { brokerProgram, projectRoot } from "../support/brokerCommand.ts"
import { TestClient } from "../support/TestClient.ts"
import { documentedUrl, exampleError } from "./exampleError.ts"

const blocksOf = (page: string): ReadonlyArray<{ readonly line: number; readonly script: string }> => {
  const text = fs.readFileSync(path.join(projectRoot, "docs", page), "utf8")
  return [...text.matchAll(/^```sh\n(.*?)^```$/gms)]
    .map(({ 1: script = "", index }) => ({ line: text.slice(0, index).split("\n").length, script }))
    .filter(({ script }) => /^(curl|emqttd ctl) /m.test(script))
}

const quoted = (words: ReadonlyArray<string>): string => words.map((word) => `'${word}'`).join(" ")

/** The real programs behind the names in the examples. curl connects to the broker, whatever the URL says. */
const programs = (port: string): string => `
set -e
emqttd() { ${quoted([brokerProgram.command, ...brokerProgram.args])} "$@"; }
curl() {
  local seconds=60 ended=0
  if [ "$1" = -N ]; then seconds=2 ended=28; fi
  command curl --silent --show-error --fail-with-body --max-time $seconds --noproxy '*' \\
    --connect-to "::127.0.0.1:${port}" "$@" || [ $? = $ended ]
}
`

for (const page of ["compatible-api.md", "ctl.md", "http.md", "metrics.md"]) {
  describe(`the examples in docs/${page}`, () => {
    const data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-docs-"))
    let broker: EmqttdProcess
    let url = ""
    let key = ""
    let port = 0

    beforeAll(async () => {
      const settings = [
        "http.port=0",
        "http.enabled=true",
        "listeners.ws.enabled=false",
        "authentication.links=users,anonymous",
        "authorization.sources=built_in,default"
      ]
      broker = new EmqttdProcess(["--data", data, "--port", "0", ...settings.flatMap((one) => ["--set", one])])
      await broker.told(/is ready/)
      url = (await broker.told(/http:\/\/127\.0\.0\.1:\d+/))[0]
      port = Number((await broker.told(/tcp:\/\/[\d.]+:(\d+)/))[1])
      await run(["ctl", "users", "add", "ann", "--data", data], { input: "PASSWORD\n" })
      key = (await run(["ctl", "keys", "add", "docs", "--data", data])).stdout.split("\n")[0] ?? ""
    })
    afterAll(async () => {
      broker.signal("SIGTERM")
      await broker.ended
      fs.rmSync(data, { recursive: true, force: true })
    })

    for (const { line, script } of blocksOf(page)) {
      it(`line ${line}`, async () => {
        assert.isUndefined(exampleError(script), "mark this block as `console`: it does not run")
        const replaced = script
          .replaceAll(documentedUrl, url)
          .replaceAll(/(?<![\w/])data\//g, `${data}/`)
          .replaceAll(/[\w-]+:SECRET\b/g, key)
        const client = await (await TestClient.open(port, 5)).connect({ clientId: "meter-17" })
        const { code, output } = await runShell(programs(new URL(url).port) + replaced, data)
        client.drop()
        assert.strictEqual(code, 0, `docs/${page}:${line}\n${script}\n${output}`)
      })
    }
  })
}

const runShell = (script: string, data: string): Promise<{ code: number | null; output: string }> =>
  new Promise((resolve, reject) => {
    const own = Object.entries(process.env).filter(([name]) => !name.startsWith("EMQTTD_"))
    const env = { ...Object.fromEntries(own), EMQTTD_NODE__DATA_DIR: data, NO_COLOR: "1" }
    // No example needs a minute. One that waits for ever fails with its name instead of the whole run.
    const shell = spawn("bash", ["-c", script], { env, timeout: 120_000, stdio: ["ignore", "pipe", "pipe"] })
    let output = ""
    for (const stream of [shell.stdout, shell.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => output += text)
    }
    shell.on("error", reject)
    shell.on("close", (code) => resolve({ code, output }))
  })
