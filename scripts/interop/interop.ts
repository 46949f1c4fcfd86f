// Runs the Eclipse Paho interoperability suite (client_test.py and client_test5.py) against the broker, with the
// settings in etc/paho.toml. The suite is not part of this project. Clone eclipse/paho.mqtt.testing and pass the
// folder: interop.ts <folder>. The environment variables PORT (default 1883) and PYTHON (default python3) change the
// port and the interpreter.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { hasEnded, isListening } from "../bench/brokers.ts"

const projectRoot = path.resolve(import.meta.dirname, "../..")
const python = process.env["PYTHON"] ?? "python3"
const port = Number(process.env["PORT"] ?? 1883)
const limitMillis = 300_000 // some tests wait for a message in an endless loop

const fail = (message: string): never => {
  console.error(`interop: ${message}`)
  process.exit(1)
}

/** Returns the folder with client_test5.py: the given one, or its subfolder interoperability/. */
const suiteFolder = (given: string): string => {
  const found = [given, path.join(given, "interoperability")].find((folder) =>
    fs.existsSync(path.join(folder, "client_test5.py"))
  )
  return found === undefined
    ? fail(`${given} has no client_test5.py. Name a clone of the repository eclipse/paho.mqtt.testing.`)
    : path.resolve(found)
}

const startBroker = async (folder: string): Promise<ChildProcess> => {
  if (await isListening(port)) {
    fail(`another program uses port ${port}. Choose another port with PORT=1884 make interop …`)
  }
  const settings = path.join(projectRoot, "etc/paho.toml")
  const args = ["src/main.ts", "--config", settings, "--port", String(port), "--data", path.join(folder, "data")]
  const child = spawn(process.execPath, args, { cwd: projectRoot, stdio: ["ignore", "pipe", "pipe"] })
  let printed = ""
  child.stdout.on("data", (chunk: Buffer) => (printed += chunk.toString()))
  child.stderr.on("data", (chunk: Buffer) => (printed += chunk.toString()))
  const deadline = Date.now() + 15_000
  while (!(await isListening(port))) {
    if (hasEnded(child) || Date.now() > deadline) {
      child.kill("SIGKILL")
      fail(`the broker did not start\n${printed}`)
    }
    await new Promise((resolve) => setTimeout(resolve, 50))
  }
  return child
}

// The suite reads --hostname and --port but leaves them in sys.argv, where unittest would reject them. So unittest gets
// its own arguments.
const launcher = `
import runpy, sys, unittest
suite, host, port = sys.argv[1:4]
sys.path.insert(0, "")
main = unittest.main
unittest.main = lambda *args, **options: main(*args, **{**options, "argv": [suite], "verbosity": 2})
sys.argv = [suite, "--hostname", host, "--port", port]
runpy.run_path(suite, run_name="__main__")
`

interface Outcome {
  readonly passed: number
  readonly failed: ReadonlyArray<string>
}

const runSuite = async (folder: string, suite: string): Promise<Outcome> => {
  console.log(`== ${suite}`)
  const child = spawn(python, ["-u", "-c", launcher, suite, "127.0.0.1", String(port)], {
    cwd: folder,
    stdio: ["ignore", "pipe", "pipe"]
  })
  let printed = ""
  const show = (chunk: Buffer) => {
    printed += chunk.toString()
    process.stdout.write(chunk)
  }
  child.stdout.on("data", show)
  child.stderr.on("data", show)
  const impatient = setTimeout(() => child.kill("SIGKILL"), limitMillis)
  const status = await new Promise<number | string>((resolve) => {
    child.once("error", (error) => resolve(error.message))
    child.once("close", (code, signal) => resolve(code ?? signal ?? "no status"))
  })
  clearTimeout(impatient)
  const ran = Number(/^Ran (\d+) tests?/m.exec(printed)?.[1] ?? NaN)
  if (Number.isNaN(ran)) {
    const last = [...printed.matchAll(/^(test_\w+) /gm)].at(-1)?.[1] ?? "none"
    return { passed: 0, failed: [`${suite} did not finish (${status}). The last test that started is ${last}.`] }
  }
  const failed = [...printed.matchAll(/^(?:FAIL|ERROR): (\S+)/gm)].map((match) => `${suite} ${match[1]}`)
  if (failed.length === 0 && status !== 0) failed.push(`${suite} ended with status ${status}`)
  return { passed: Math.max(0, ran - failed.length), failed }
}

const folder = suiteFolder(process.argv[2] ?? fail("usage: interop.ts <clone of eclipse/paho.mqtt.testing>"))
const scratch = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-interop-"))
const broker = await startBroker(scratch)
const outcomes: Array<Outcome> = []
try {
  for (const suite of ["client_test.py", "client_test5.py"]) outcomes.push(await runSuite(folder, suite))
} finally {
  const ended = new Promise((resolve) => broker.once("close", resolve))
  const wasRunning = !hasEnded(broker)
  if (wasRunning) {
    broker.kill("SIGTERM")
    await ended
  } else {
    outcomes.push({ passed: 0, failed: ["the broker stopped during the suite"] })
  }
  fs.rmSync(scratch, { recursive: true, force: true })
}
const failed = outcomes.flatMap((outcome) => outcome.failed)
for (const name of failed) console.log(`failed: ${name}`)
console.log(`${outcomes.reduce((sum, outcome) => sum + outcome.passed, 0)} passed, ${failed.length} failed`)
process.exitCode = failed.length === 0 ? 0 : 1
