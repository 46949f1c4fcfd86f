// `deno task start` from a checkout: the permissions that deno.json names are enough to serve, to keep and to respond
// to ctl.
import { afterEach, assert, beforeEach, it } from "@effect/vitest"
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { freePort } from "../../support/freePort.ts"
import { MqttClient, versions } from "../e2e/support/MqttClient.ts"
import { projectRoot } from "../../support/brokerCommand.ts"

const deno = path.join(projectRoot, "node_modules/.bin/deno")
let folder = ""
let child: ChildProcess | undefined
beforeEach((context) => {
  context.skip(spawnSync(deno, ["--version"]).status !== 0, "node_modules/.bin/deno does not run here")
  folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-deno-"))
})
afterEach(async () => {
  await MqttClient.closeAll()
  // The task runner hands the signal on to the broker.
  const closed = new Promise((resolve) => child?.once("close", resolve))
  if (child?.kill("SIGTERM") === true) await closed
  fs.rmSync(folder, { recursive: true, force: true })
})

const task = JSON.parse(fs.readFileSync(path.join(projectRoot, "deno.json"), "utf8")).tasks.start as string

const ofTask = task.split(" ").slice(1)
const ofFormerRelease = ofTask.map((word) => word.replace(/^--allow-sys=.*/, "--allow-sys=systemMemoryInfo,umask,uid"))

const run = (args: ReadonlyArray<string>) =>
  spawnSync(deno, args, { cwd: projectRoot, encoding: "utf8", env: { ...process.env, XDG_STATE_HOME: "" } })

/** Takes Deno's arguments for the broker and for ctl. Returns the log. */
const serve = async (start: ReadonlyArray<string>, ctl: ReadonlyArray<string>): Promise<string> => {
  const port = await freePort()
  const data = path.join(folder, "data")
  child = spawn(deno, [...start, "--host", "127.0.0.1", "--port", String(port), "--data", data], {
    cwd: projectRoot,
    stdio: ["ignore", "ignore", "pipe"]
  })
  let text = ""
  await new Promise<void>((resolve, reject) => {
    child?.once("close", () => reject(new Error(text)))
    child?.stderr?.on("data", (chunk: Buffer) => {
      text += chunk.toString()
      if (text.includes("is ready")) resolve()
    })
  })
  for (const version of versions) {
    const client = await MqttClient.connect(port, version)
    await client.client.subscribeAsync("a/#", { qos: 1 })
    await client.client.publishAsync("a/b", version.name, { qos: 1 })
    assert.strictEqual((await client.arrived.next()).payload, version.name)
    client.client.end()
  }
  const askStatus = () => run([...ctl, "ctl", "status", "--data", data])
  // The first request makes Deno load the source of the API. On a busy machine, that outlasts the time limit of ctl.
  askStatus()
  const { status, stderr, stdout } = askStatus()
  assert.strictEqual(status, 0, stderr)
  assert.match(stdout, /on deno \d/)
  return text
}

it("deno task start serves with the permissions that it names, and they are not all", async () => {
  assert.notMatch(task, /\s(?:-A|--allow-all|--allow-run|--allow-ffi|--allow-sys|--allow-import)\s/)
  // A busy machine makes any actor slow.
  assert.notMatch(
    await serve(["task", "start"], ofTask),
    /NotCapable|Add statfs|level=(?:error|warning)(?!.*slow_runs=)/
  )
})

it("the permissions of 0.3.0 are enough to serve, and the broker warns about the disk space", async () => {
  const text = await serve(ofFormerRelease, ofFormerRelease)
  assert.match(text, /can fill the disk\. Add statfs to --allow-sys/)
  assert.notMatch(text, /NotCapable|level=error/)
})

it("the permissions of 0.3.0 are enough to look for a stored login", async () => {
  const { status, stderr } = run([...ofFormerRelease, "ctl", "logout", "--url", `http://127.0.0.1:${await freePort()}`])
  assert.strictEqual(status, 0, stderr)
})

it("root reads the store of another user", async (context) => {
  context.skip(process.geteuid?.() !== 0, "only root can give a file away")
  await serve(ofTask, ofTask)
  const data = path.join(folder, "data")
  for (const name of ["", ...fs.readdirSync(data)]) fs.chownSync(path.join(data, name), 321, 321)
  const { status, stderr } = run([...ofFormerRelease, "store", "check", "--data", data])
  assert.strictEqual(status, 0, stderr)
})
