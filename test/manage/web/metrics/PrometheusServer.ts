// A real Prometheus that scrapes a broker of a test. It listens on a loopback port, and ends with the test.
import { type ChildProcess, spawn } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { freePort } from "../../../support/freePort.ts"
import { ended, programAt } from "../../../support/serverProcess.ts"
import { get } from "./metricsBroker.ts"

export const prometheusMissing: string | undefined = programAt("prometheus") === undefined
  ? "prometheus not found"
  : undefined

interface Result {
  readonly metric: Readonly<Record<string, string>>
  readonly value: readonly [time: number, value: string]
}

export class PrometheusServer {
  readonly #port: number
  readonly #process: ChildProcess
  readonly #folder: string

  private constructor(port: number, process: ChildProcess, folder: string) {
    this.#port = port
    this.#process = process
    this.#folder = folder
  }

  /** It is ready when this returns. */
  static async start(configuration: string): Promise<PrometheusServer> {
    const folder = mkdtempSync(join(tmpdir(), "emqttd-prometheus-"))
    const file = join(folder, "prometheus.yml")
    writeFileSync(file, configuration)
    const port = await freePort()
    const child = spawn(programAt("prometheus") ?? "", [
      `--config.file=${file}`,
      `--storage.tsdb.path=${join(folder, "data")}`,
      `--web.listen-address=127.0.0.1:${port}`
    ], { stdio: ["ignore", "ignore", "pipe"] })
    const server = new PrometheusServer(port, child, folder)
    let log = ""
    try {
      // It ends if another program has taken the port, so nothing is sent to that program.
      await new Promise<void>((resolve, reject) => {
        child.stderr?.setEncoding("utf8").on("data", (text: string) => {
          log += text
          if (log.includes("Server is ready to receive web requests")) resolve()
        })
        child.once("error", reject)
        child.once("exit", () => reject(new Error(log)))
      })
    } catch (error) {
      await server.stop()
      throw error
    }
    return server
  }

  async get(path: string) {
    const { text } = await get(this.#port, path)
    const { data, error, status } = JSON.parse(text)
    if (status !== "success") throw new Error(`${path}: ${error}`)
    return data
  }

  async query(expression: string): Promise<ReadonlyArray<Result>> {
    return (await this.get(`/api/v1/query?query=${encodeURIComponent(expression)}`)).result
  }

  async stop(): Promise<void> {
    await ended(this.#process, "SIGKILL")
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
