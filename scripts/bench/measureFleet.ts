// Measures the return of a fleet: a broker restarts with its sessions stored, and each device logs in as its own user.
// Invariant: each broker checks the hash that its own password tool writes by default.
import { spawnSync } from "node:child_process"
import { pbkdf2, randomBytes } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { promisify } from "node:util"
import { generatePassword } from "../../src/access/authentication/passwords/generatePassword.ts"
import { formatPasswordHash } from "../../src/access/authentication/passwords/PasswordHash.ts"
import { iterations } from "../../src/access/users/makeUser.ts"
import { type Broker, emqttdCommand, scratchFolder } from "./brokers.ts"
import { numberFrom } from "./figures.ts"
import { errorsOf, type Result, runLoadGenerator } from "./loadGenerator.ts"
import { fleetDevices, type Scenario, type Transport } from "./scenarios.ts"

const spreadSeconds = numberFrom("SPREAD", 5)

interface Login {
  readonly password: string
  readonly hash: string
}

/** Runs a password tool for one user, and returns the hash that it has written. */
const hashBy = ([program = "", ...args]: ReadonlyArray<string>, folder: string, password: string): string => {
  const file = path.join(folder, "one")
  fs.writeFileSync(file, "", { mode: 0o600 })
  const { error, status, stderr } = spawnSync(program, [...args, "-b", file, "one", password], { encoding: "utf8" })
  if (status !== 0) throw new Error(`${program}: ${error?.message ?? stderr}`)
  return fs.readFileSync(file, "utf8").trim().slice("one:".length)
}

/** FlashMQ has no tool of its own, and its manual names that of Mosquitto. */
const mosquittoPasswd = (): string => {
  const beside = path.join(path.dirname(process.env["MOSQUITTO"] ?? "/usr/bin/mosquitto"), "mosquitto_passwd")
  return fs.existsSync(beside) ? beside : "mosquitto_passwd"
}

/** The users share one slow hash, because making one for each takes as long as the run. Each login still computes it. */
const sharedLogin = (tool: ReadonlyArray<string>, folder: string): () => Login => {
  const password = randomBytes(13).toString("hex")
  const login = { password, hash: hashBy(tool, folder, password) }
  return () => login
}

const generatedLogin = (): Login => {
  const { hash, password } = generatePassword()
  return { password, hash: formatPasswordHash(hash) }
}

/** Writes the broker's password file, and the passwords for the load generator. One more user stays connected. */
const writeUsers = (folder: string, login: () => Login): void => {
  const users = Array.from({ length: fleetDevices + 1 }, (_, index) => ({ name: `device-${index}`, ...login() }))
  fs.writeFileSync(path.join(folder, "passwords"), users.map(({ hash, name }) => `${name}:${hash}\n`).join(""))
  fs.writeFileSync(path.join(folder, "users"), users.map(({ name, password }) => `${name}:${password}\n`).join(""))
}

/** The time that the slow hashes of 99 % of the devices need on all cores, from a sample of two seconds. */
const hashesAloneMillis = async (): Promise<number> => {
  const start = performance.now()
  let count = 0
  await Promise.all(Array.from({ length: os.availableParallelism() }, async () => {
    for (; performance.now() - start < 2_000; count++) {
      await promisify(pbkdf2)("password", "salt", iterations, 32, "sha256")
    }
  }))
  return (performance.now() - start) / count * fleetDevices * 0.99
}

/** `restarted` is the broker of the second start, if a profile needs other options for it. */
export const measureFleet = async (scenario: Scenario, broker: Broker, restarted = broker): Promise<Result> => {
  const folder = scratchFolder()
  const fleet = { data: path.join(folder, "data"), passwords: path.join(folder, "passwords") }
  const run = async (
    started: Broker,
    transport: Transport,
    seconds: number,
    ...options: ReadonlyArray<string>
  ): Promise<Result> => {
    const running = await started.start({ ...scenario, transport, fleet })
    const load = `resume --sources 1000 --keepalive 600 --secs ${seconds} --max-secs ${seconds + 60}`.split(" ")
    const tls = transport === "tls" ? ["--tls"] : []
    return runLoadGenerator([...load, "--users", path.join(folder, "users"), ...tls, ...options], running)
      .then((result) => ({ ...result, start_ms: running.startMillis ?? 0 }))
      .finally(() => running.stop())
  }
  try {
    // Mosquitto gives up root privileges before it reads and writes here.
    fs.mkdirSync(fleet.data)
    if (broker.id === "mosquitto") { for (const one of [folder, fleet.data]) fs.chmodSync(one, 0o777) }
    const isOurs = broker.id === "emqttd" || broker.id === "base"
    writeUsers(folder, isOurs ? generatedLogin : sharedLogin([mosquittoPasswd()], folder))
    const errors = errorsOf(await run(broker, "tcp", 120, "--at-once", "100", "--per-conn", "1"))
    if (errors.length > 0) throw new Error(`the devices did not get their sessions: ${errors.join(", ")}`)

    const isChosen = scenario.users === "costly"
    if (isChosen) writeUsers(folder, sharedLogin([...emqttdCommand(), "passwd"], folder))
    const hashesMillis = isChosen ? await hashesAloneMillis() : 0
    const limit = Math.ceil(120 + 1.5 * hashesMillis / 1_000)
    // With more handshakes at a time, the load generator itself would cause the time-outs.
    const atOnce = scenario.transport === "tls" ? 500 : fleetDevices
    const result = await run(
      restarted,
      scenario.transport ?? "tcp",
      limit,
      "--spread",
      String(spreadSeconds),
      "--at-once",
      String(atOnce)
    )
    const figure = (key: string): number => Number(result[key])
    return {
      ...result,
      sessions_lost: figure("sessions_absent"),
      cpu_us: 1e6 * figure("broker_cpu_s") / figure("back"),
      start_cpu_ms: 1e3 * figure("broker_earlier_cpu_s"),
      since_start_ms: figure("start_ms") + figure("back_ms"),
      latency_p99_ms: figure("latency_p99_us") / 1e3,
      ...isChosen && { to_hashes: figure("back_ms") / hashesMillis }
    }
  } finally {
    fs.rmSync(folder, { recursive: true, force: true })
  }
}
