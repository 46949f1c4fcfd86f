// A real kube-apiserver with its etcd, on loopback. It checks and stores objects, but no controller runs and no pod.
// Invariant: helm and kubectl know only this server, whatever clusters the user has.
import { type ChildProcess, spawn, spawnSync } from "node:child_process"
import { generateKeyPairSync, randomUUID } from "node:crypto"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { ended, programAt } from "../../support/serverProcess.ts"

const missing = ["helm", "kubectl", "kube-apiserver", "etcd"].filter((name) => programAt(name) === undefined)

/** The reason to skip the tests. */
export const kubernetesMissing: string | undefined = missing.length > 0
  ? `${missing.join(", ")} not found: conda-forge has kubernetes-helm, kubernetes-client, kubernetes-server and etcd`
  : opensslMissing

const serviceMonitors = process.env["SERVICE_MONITOR_CRD"] ?? path.join(import.meta.dirname, "serviceMonitors.yaml")

export class ApiServer {
  private readonly folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-kube-"))
  private readonly servers: Array<ChildProcess> = []

  async start(): Promise<void> {
    const port = await freePort(3)
    const [clients, peers] = [`http://127.0.0.1:${port + 1}`, `http://127.0.0.1:${port + 2}`]
    const token = randomUUID()
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" })
    const accountKey = this.write("accounts.key", privateKey.export({ type: "sec1", format: "pem" }).toString())
    this.serve("etcd", {
      "data-dir": path.join(this.folder, "etcd"),
      "listen-client-urls": clients,
      "advertise-client-urls": clients,
      "listen-peer-urls": peers,
      "initial-advertise-peer-urls": peers,
      "initial-cluster": `default=${peers}`
    })
    this.serve("kube-apiserver", {
      "etcd-servers": clients,
      "bind-address": "127.0.0.1",
      "advertise-address": "127.0.0.1",
      "secure-port": `${port}`,
      "endpoint-reconciler-type": "none",
      "tls-cert-file": certificates().file("server.crt"),
      "tls-private-key-file": certificates().file("server.key"),
      "token-auth-file": this.write("tokens.csv", `${token},test,test,system:masters\n`),
      "authorization-mode": "RBAC",
      "service-account-issuer": "https://localhost",
      "service-account-key-file": accountKey,
      "service-account-signing-key-file": accountKey,
      "service-cluster-ip-range": "10.98.0.0/24"
    })
    const cluster = { server: `https://localhost:${port}`, "certificate-authority": certificates().file("ca.crt") }
    this.write(
      "kubeconfig",
      JSON.stringify({
        clusters: [{ name: "test", cluster }],
        users: [{ name: "test", user: { token } }],
        contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
        "current-context": "test"
      })
    )
    await eventually("the API server is ready", () => this.isReady())
    this.run("kubectl", ["create", "-f", serviceMonitors])
    this.run("kubectl", ["wait", "--for=condition=Established", "-f", serviceMonitors])
  }

  /** Returns the output of the program, or throws with its errors. */
  run(program: "helm" | "kubectl", args: ReadonlyArray<string>, input = ""): string {
    const { status, stderr, stdout } = this.attempt(program, args, input)
    if (status !== 0) throw new Error(`${program} ${args.join(" ")}: ${stderr}${stdout}`)
    return stdout
  }

  async stop(): Promise<void> {
    await Promise.all(this.servers.map((server) => ended(server, "SIGKILL")))
    fs.rmSync(this.folder, { recursive: true, force: true })
  }

  private isReady(): boolean {
    const failed = this.servers.find(({ exitCode }) => exitCode !== null)
    if (failed !== undefined) {
      throw new Error(fs.readFileSync(path.join(this.folder, `${failed.spawnfile}.log`), "utf8"))
    }
    return this.attempt("kubectl", ["get", "--raw", "/readyz"], "").status === 0
  }

  private attempt(program: string, args: ReadonlyArray<string>, input: string) {
    const env = { PATH: process.env["PATH"], HOME: this.folder, KUBECONFIG: path.join(this.folder, "kubeconfig") }
    return spawnSync(program, args, { env, input, encoding: "utf8" })
  }

  private serve(program: string, flags: Readonly<Record<string, string>>): void {
    const log = fs.openSync(path.join(this.folder, `${program}.log`), "w")
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
    this.servers.push(spawn(program, args, { env: { PATH: process.env["PATH"] }, stdio: ["ignore", log, log] }))
    fs.closeSync(log)
  }

  private write(name: string, text: string): string {
    const file = path.join(this.folder, name)
    fs.writeFileSync(file, text, { mode: 0o600 })
    return file
  }
}
