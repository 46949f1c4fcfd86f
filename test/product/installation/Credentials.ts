// The passwords and certificates that the operator gives to the devices, and the steps of docs/guides/rotate-ca.md.
import * as fs from "node:fs"
import * as path from "node:path"
import type { Certificate, Password } from "./clients.ts"
import type { Cluster } from "./Cluster.ts"
import type { Diary } from "./Diary.ts"

interface Holder {
  readonly tenant: string
  readonly id: string
  /** A link to the folder with its certificate and its key. So both change at once. */
  readonly link: string
}

const tenantFlag = (tenant: string) => tenant === "" ? [] : ["--tenant", tenant]

export class Credentials {
  private readonly cluster: Cluster
  private readonly diary: Diary
  private readonly folder: string
  private readonly caFile: string
  private readonly holders: Array<Holder> = []

  constructor(cluster: Cluster, diary: Diary, folder: string) {
    this.cluster = cluster
    this.diary = diary
    this.folder = folder
    this.caFile = path.join(folder, "emqttd-ca.crt")
  }

  /** Turns the listener `mtls` into one that requires a certificate of the broker's own CA. */
  async requireCertificates(): Promise<void> {
    const { cluster, folder: cwd } = this
    const server = await cluster.json<Record<string, string>>(["certificates", "create", "127.0.0.1"])
    const client = await cluster.json<Record<string, string>>(["certificates", "client", "trial"], { cwd })
    await cluster.set({
      "listeners.mtls.type": "tls",
      "listeners.mtls.certificate": server["certificate"]!,
      "listeners.mtls.key": server["key"]!,
      "listeners.mtls.ca": client["ca_file"]!,
      "listeners.mtls.client_certificate": "required",
      "listeners.mtls.authentication": "certificate"
    })
    await cluster.ctl(["certificates", "revoke", "trial"])
    this.giveCas(server["authority"]!)
  }

  passwordOf(tenant: string, id: string): Password {
    return { username: tenant === "" ? id : `${tenant}/${id}`, password: `password of ${id} at ${tenant || "home"}` }
  }

  async password(tenant: string, id: string): Promise<Password> {
    const login = this.passwordOf(tenant, id)
    await this.cluster.ctl(["users", "add", id, ...tenantFlag(tenant), "--enable"], { input: `${login.password}\n` })
    return login
  }

  async certificate(tenant: string, id: string): Promise<Certificate> {
    const holder = { tenant, id, link: path.join(this.folder, `${tenant}-${id}`) }
    this.holders.push(holder)
    await this.issue(holder)
    return { ca: this.caFile, cert: path.join(holder.link, `${id}.crt`), key: path.join(holder.link, `${id}.key`) }
  }

  /** `meanwhile` runs while both CAs are trusted. */
  async rotateClientCa(meanwhile: () => Promise<void>): Promise<void> {
    this.diary.step("the CA for clients is rotated")
    await this.ca("rotate", "client")
    await meanwhile()
    for (const holder of this.holders) await this.issue(holder)
    await this.distrust("client")
  }

  /** `meanwhile` runs after the switch of the listeners. */
  async rotateServerCa(meanwhile: () => Promise<void>): Promise<void> {
    this.diary.step("the CA for listeners is rotated")
    await this.ca("rotate", "server")
    this.giveCas(await this.ca("export", "server"))
    await this.ca("switch")
    await meanwhile()
    await this.distrust("server")
    this.giveCas(await this.ca("export", "server"))
  }

  private ca(...args: ReadonlyArray<string>): Promise<string> {
    return this.cluster.ctl(["certificates", "ca", ...args])
  }

  /** Lets the devices connect again until none uses the old CA. */
  private async distrust(purpose: "client" | "server"): Promise<void> {
    await this.diary.until("no device uses the old CA", async () => {
      const { connected, not_replaced } = JSON.parse(await this.ca("devices", "--json"))
      for (const { client_id, tenant = "" } of connected.clients) {
        await this.cluster.ctl(["clients", "kick", client_id, ...tenantFlag(tenant)])
      }
      return [...connected.clients, ...not_replaced.certificates].map((one) => JSON.stringify(one))
    }, { pauseMillis: 3_000 })
    await this.ca("distrust", purpose)
  }

  private async issue({ id, link, tenant }: Holder): Promise<void> {
    const cwd = fs.mkdtempSync(`${link}-`)
    await this.cluster.ctl(["certificates", "client", id, ...tenantFlag(tenant)], { cwd })
    fs.symlinkSync(cwd, `${link}.new`)
    fs.renameSync(`${link}.new`, link)
  }

  private giveCas(pem: string): void {
    fs.writeFileSync(`${this.caFile}.new`, pem)
    fs.renameSync(`${this.caFile}.new`, this.caFile)
  }
}
