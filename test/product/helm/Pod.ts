// Runs the executable as the kubelet would run a pod of the release: as process 1, with its user, its variables, its
// volumes at their paths, and its own address. It can write only to its volumes.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import * as fs from "node:fs"
import * as path from "node:path"
import { brokerBinary } from "../../support/brokerCommand.ts"
import { eventually } from "../../support/eventually.ts"
import { childrenOf } from "../../support/serverProcess.ts"
import { environmentOf, instruction } from "./environmentOf.ts"
import type { ProbeName, Texts, Volume } from "./objects.ts"
import { type PodNetwork, servicesAddress } from "./PodNetwork.ts"
import type { Release } from "./Release.ts"

export class Pod {
  readonly name: string
  readonly address: string
  log = ""
  private readonly release: Release
  private readonly network: PodNetwork
  private readonly folder: string
  private child: ChildProcess | undefined

  constructor(release: Release, network: PodNetwork, ordinal: number, address: string) {
    this.name = `${release.workload.metadata.name}-${ordinal}`
    this.address = address
    this.release = release
    this.network = network
    this.folder = fs.mkdtempSync(path.join(network.folder, `${this.name}-`))
  }

  /** An init container has the variables and the volumes of the main one. */
  async start(): Promise<void> {
    for (const { args } of this.release.pod.spec.initContainers ?? []) {
      const [code] = await once(await this.run(args), "close")
      if (code !== 0) throw new Error(`an init container of ${this.name} has failed:\n${this.log}`)
    }
    this.child = await this.run([])
  }

  private async run(command: ReadonlyArray<string>): Promise<ChildProcess> {
    const mounts = this.release.pod.spec.containers[0].volumeMounts
      .flatMap(({ mountPath, name }) => [this.makeVolume(name), mountPath])
    const [enter = "", ...args] = [
      ...await this.network.entranceOf(this.address),
      ...["unshare", "--mount", "--pid", "--fork", "sh", path.join(import.meta.dirname, "container.sh")],
      ...[this.makeRoot(), instruction("WORKDIR"), brokerBinary ?? "", "/emqttd", ...mounts, "--", ...this.emqttd]
    ]
    const child = spawn(enter, [...args, ...command], { stdio: ["ignore", "ignore", "pipe"] })
    child.stderr.on("data", (chunk: Buffer) => this.log += chunk.toString())
    return child
  }

  /** The number of a port that the container has named. */
  port(name: string): string {
    return `${this.release.pod.spec.containers[0].ports.find((port) => port.name === name)?.containerPort}`
  }

  passes(probe: ProbeName): Promise<boolean> {
    const { path, port } = this.release.pod.spec.containers[0][probe].httpGet
    return this.network.client("curl", "--fail", `http://${this.address}:${this.port(port)}${path}`)
      .then(() => true, () => false)
  }

  async untilReady(): Promise<void> {
    for (const probe of ["startupProbe", "livenessProbe", "readinessProbe"] as const) {
      await eventually(`${this.name} passes its ${probe}`, () => {
        if (!this.isRunning) throw new Error(`${this.name} has ended:\n${this.log}`)
        return this.passes(probe)
      })
    }
  }

  /** Like `kubectl exec POD -- emqttd ctl ...`. */
  ctl(args: ReadonlyArray<string>, input = ""): string {
    const { status, stderr, stdout } = this.execCtl(args, input)
    if (status !== 0) throw new Error(`ctl ${args.join(" ")} in ${this.name}: ${stderr}${stdout}`)
    return stdout
  }

  /** The members that this node lists. It lists none while it is too busy to respond within the time-out of `ctl`. */
  members(): ReadonlyArray<Record<"name" | "status" | "link", string>> {
    const { status, stderr, stdout } = this.execCtl(["cluster", "status", "--json"])
    if (status === 0) return JSON.parse(stdout).members
    if (`${stderr}${stdout}`.includes(`"_tag":"Unavailable"`)) return []
    throw new Error(`ctl cluster status in ${this.name}: ${stderr}${stdout}`)
  }

  /** Sends the signal, and SIGKILL after the grace period. Returns the exit code. */
  async stop(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<number | null | undefined> {
    const { child } = this
    if (child === undefined || !this.isRunning) return child?.exitCode
    const { pid } = this
    const graceMillis = this.release.pod.spec.terminationGracePeriodSeconds * 1000
    const late = setTimeout(() => process.kill(pid, "SIGKILL"), graceMillis)
    process.kill(pid, signal)
    await once(child, "close")
    clearTimeout(late)
    return child.exitCode
  }

  get isRunning(): boolean {
    return this.child?.exitCode === null && this.child.signalCode === null
  }

  /** The process of the broker, which `unshare` has started. */
  private get pid(): number {
    const [pid] = this.child?.pid === undefined ? [] : childrenOf(this.child.pid)
    if (pid === undefined) throw new Error(`${this.name} does not run`)
    return pid
  }

  private get emqttd(): ReadonlyArray<string> {
    const { fsGroup, runAsGroup, runAsUser } = this.release.pod.spec.securityContext
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`]
    const variables = Object.entries(environmentOf(this.release, this)).map(([name, value]) => `${name}=${value}`)
    return ["setpriv", ...user, "--no-new-privs", "--bounding-set=-all", "env", "-i", ...variables, "/emqttd"]
  }

  private execCtl(args: ReadonlyArray<string>, input = "") {
    const enter = ["--target", `${this.pid}`, "--mount", "--net", "--pid", "--root", "--wd"]
    return spawnSync("nsenter", [...enter, ...this.emqttd, "ctl", ...args], { input, encoding: "utf8" })
  }

  private makeRoot(): string {
    const root = path.join(this.folder, "root")
    const search = `${this.release.namespace}.svc.cluster.local svc.cluster.local cluster.local`
    this.fill(path.join(root, "etc"), 0o644, {
      "resolv.conf": `search ${search}\nnameserver ${servicesAddress}\noptions ndots:5\n`,
      hosts: `127.0.0.1 localhost\n${this.address} ${this.name}\n`,
      "nsswitch.conf": "hosts: files dns\n"
    })
    return root
  }

  /** Returns the folder of the volume. That of a claim outlives the pod. */
  private makeVolume(name: string): string {
    const { template, volumeClaimTemplates = [] } = this.release.workload.spec
    const volume = template.spec.volumes.find((one) => one.name === name)
    const hasClaim = volumeClaimTemplates.some(({ metadata }) => metadata.name === name)
    const claim = hasClaim ? `${name}-${this.name}` : volume?.persistentVolumeClaim?.claimName
    const folder = claim === undefined ? path.join(this.folder, name) : path.join(this.network.folder, claim)
    const source = volume?.configMap ?? volume?.secret
    this.fill(folder, source?.defaultMode ?? 0, volume === undefined ? {} : this.filesOf(volume))
    // These are the modes that the kubelet leaves for fsGroup. An emptyDir is open to all.
    fs.chownSync(folder, 0, template.spec.securityContext.fsGroup)
    spawnSync("chmod", [source !== undefined ? "2755" : claim !== undefined ? "2775" : "2777", folder])
    return folder
  }

  private filesOf({ configMap, secret }: Volume): Texts {
    if (configMap !== undefined) return this.release.get("ConfigMap", configMap.name).data
    if (secret === undefined) return {}
    const keys = Object.keys(this.release.get("Secret", secret.secretName).data)
    const items = secret.items ?? keys.map((key) => ({ key, path: key }))
    return Object.fromEntries(items.map(({ key, path }) => [path, this.release.secret(secret.secretName, key)]))
  }

  private fill(folder: string, mode: number, files: Texts): void {
    fs.mkdirSync(folder, { recursive: true })
    for (const [name, text] of Object.entries(files)) {
      fs.writeFileSync(path.join(folder, name), text, { mode })
      fs.chownSync(path.join(folder, name), 0, this.release.pod.spec.securityContext.fsGroup)
    }
  }
}
