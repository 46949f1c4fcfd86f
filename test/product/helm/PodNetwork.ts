// The network of the pods: namespaces that reach only each other, with a DNS server and a place for clients.
import { type ChildProcess, execFile, spawn } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { promisify } from "node:util"
import { Network } from "../../cluster/net/Network.ts"
import { sourceProgram } from "../../support/brokerCommand.ts"
import type { PostgresServer } from "../../support/PostgresServer.ts"
import { ended } from "../../support/serverProcess.ts"

export const servicesAddress = "10.99.0.53"
export const postgresHost = "postgres.db.svc"

export class PodNetwork {
  /** For the files of the pods and their volumes. */
  readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-pods-"))
  private readonly network = new Network()
  private readonly entrances = new Map<string, Promise<ReadonlyArray<string>>>()
  private readonly records: Record<string, ReadonlyArray<string>> = {}
  private readonly recordsFile = path.join(this.folder, "records.json")
  private services: ChildProcess | undefined

  async start(postgres?: PostgresServer): Promise<void> {
    this.publish(postgresHost, [servicesAddress])
    const { args, command } = sourceProgram("test/product/helm/services.ts")
    const socket = postgres === undefined ? [] : [path.join(postgres.directory, ".s.PGSQL.5432")]
    const [enter = "", ...rest] = await this.entranceOf(servicesAddress)
    const services = spawn(enter, [...rest, command, ...args, servicesAddress, this.recordsFile, ...socket], {
      stdio: ["pipe", "pipe", "inherit"]
    })
    this.services = services
    await once(services.stdout, "data")
  }

  /** The command that runs a program at this address. */
  entranceOf(address: string): Promise<ReadonlyArray<string>> {
    const entrance = this.entrances.get(address) ?? this.network.node(address)
    this.entrances.set(address, entrance)
    return entrance
  }

  /** Sets the addresses of a Service, whose name is like "name.namespace.svc". */
  publish(name: string, addresses: ReadonlyArray<string>): void {
    this.records[`${name}.cluster.local`] = addresses
    fs.writeFileSync(`${this.recordsFile}.new`, JSON.stringify(this.records))
    fs.renameSync(`${this.recordsFile}.new`, this.recordsFile)
  }

  /** Runs a client beside the pods, and returns its output. Rejects if it fails. */
  async client(program: string, ...args: ReadonlyArray<string>): Promise<string> {
    const [enter = "", ...rest] = await this.entranceOf(servicesAddress)
    const env = { PATH: process.env["PATH"] }
    return (await promisify(execFile)(enter, [...rest, program, ...args], { env })).stdout
  }

  async close(): Promise<void> {
    await ended(this.services, "SIGKILL")
    this.network.close()
    fs.rmSync(this.folder, { recursive: true, force: true })
  }
}
