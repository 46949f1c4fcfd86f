// Runs Keycloak for the release check. It listens on loopback, and its database is in memory. A start takes a minute.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import * as path from "node:path"
import { freePort } from "./freePort.ts"
import { cacheFolder, childrenOf, ended } from "./serverProcess.ts"

/** `.ci/run` names the same version. */
const home = path.join(cacheFolder(), "keycloak-26.7.3")

export const missingKeycloak = fs.existsSync(path.join(home, "built"))
  ? undefined
  : "Keycloak is missing: .ci/run --release --install"

/** The folders with `kcadm.sh` and with Java, for the end of PATH. */
export const keycloakPath = [path.join(home, "bin"), path.join(cacheFolder(), "java", "bin")].join(path.delimiter)

/** The time limit for a hook that starts Keycloak. */
export const keycloakStartMillis = 600_000

const person = (name: string, role: string, groups: ReadonlyArray<string>) => ({
  username: name,
  enabled: true,
  email: `${name}@example.org`,
  emailVerified: true,
  firstName: name,
  lastName: name,
  credentials: [{ type: "password", value: name }],
  realmRoles: ["default-roles-iot", role],
  groups
})

/** Each password equals the name. Tests add their own clients, as their guides do. */
const realm = {
  realm: "iot",
  enabled: true,
  roles: { realm: [{ name: "mqtt-admin" }, { name: "mqtt-viewer" }] },
  groups: [{ name: "ops" }],
  users: [person("ann", "mqtt-admin", ["/ops"]), person("bob", "mqtt-viewer", [])]
}

/** An entry for the `protocolMappers` of a client. `type` is a name such as "oidc-audience-mapper". */
export const mapper = (type: string, config: Readonly<Record<string, string>>) => ({
  name: `${type} ${config["claim.name"] ?? ""}`.trim(),
  protocol: "openid-connect",
  protocolMapper: type,
  config: { "access.token.claim": "true", ...config }
})

export interface Tokens {
  readonly access_token: string
  readonly id_token?: string
  readonly refresh_token?: string
}

export class Keycloak {
  /** Its host is `localhost`, so a browser sees another site than a broker on 127.0.0.1. */
  readonly url: string
  readonly port: number
  readonly issuer: string
  private readonly process: ChildProcess

  private constructor(port: number, publicUrl: string | undefined) {
    this.port = port
    this.url = `http://localhost:${port}`
    this.issuer = `${publicUrl ?? this.url}/realms/${realm.realm}`
    this.process = spawn(path.join(home, "bin", "kc.sh"), ["start", "--optimized"], {
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        PATH: [process.env["PATH"], keycloakPath].join(path.delimiter),
        JAVA_OPTS: "-Xmx768m -XX:+UseSerialGC -XX:TieredStopAtLevel=1",
        KC_BOOTSTRAP_ADMIN_USERNAME: "admin",
        KC_BOOTSTRAP_ADMIN_PASSWORD: "admin",
        KC_CACHE: "local",
        KC_HOSTNAME: publicUrl ?? this.url,
        KC_HTTP_ENABLED: "true",
        KC_HTTP_HOST: "127.0.0.1",
        KC_HTTP_PORT: `${port}`
      }
    })
  }

  /** Starts it with the realm `iot`. `publicUrl` is the address in its tokens and links, if a relay leads to it. */
  static async start(publicUrl?: string): Promise<Keycloak> {
    const keycloak = new Keycloak(await freePort(), publicUrl)
    try {
      await keycloak.listening()
      // On a busy machine, a token of one minute can expire within one command of kcadm.sh.
      await keycloak.asAdministrator("PUT", "/master", { accessTokenLifespan: 1_800 })
      await keycloak.asAdministrator("POST", "", realm)
      return keycloak
    } catch (error) {
      await keycloak.stop()
      throw error
    }
  }

  /** Calls the admin API of the realm: `admin("POST", "clients", { clientId: "a" })`. */
  admin<Result = unknown>(method: string, resource: string, body?: unknown): Promise<Result> {
    return this.asAdministrator(method, `/${realm.realm}/${resource}`, body)
  }

  /** Posts a form to the token endpoint. */
  tokens(form: Readonly<Record<string, string>>, realmName = realm.realm): Promise<Tokens> {
    const body = new URLSearchParams(form)
    return this.request(`/realms/${realmName}/protocol/openid-connect/token`, { method: "POST", body })
  }

  /** Java runs as a child of the start script. */
  stop(): Promise<void> {
    const { exitCode, pid, signalCode } = this.process
    const isRunning = pid !== undefined && exitCode === null && signalCode === null
    for (const child of isRunning ? childrenOf(pid) : []) process.kill(child, "SIGKILL")
    return ended(this.process, "SIGKILL")
  }

  private listening(): Promise<void> {
    let log = ""
    return new Promise((resolve, reject) => {
      this.process.stderr?.on("data", (chunk) => log += chunk)
      this.process.stdout?.on("data", (chunk) => (log += chunk).includes("Listening on") && resolve())
      this.process.once("exit", () => reject(new Error(`Keycloak has ended:\n${log}`)))
    })
  }

  private async asAdministrator<Result>(method: string, resource: string, body: unknown): Promise<Result> {
    const login = { grant_type: "password", client_id: "admin-cli", username: "admin", password: "admin" }
    const { access_token } = await this.tokens(login, "master")
    return this.request(`/admin/realms${resource}`, {
      method,
      headers: { authorization: `Bearer ${access_token}`, "content-type": "application/json" },
      body: body === undefined ? null : JSON.stringify(body)
    })
  }

  private async request<Result>(resource: string, init: RequestInit): Promise<Result> {
    const response = await fetch(`${this.url}${resource}`, init)
    const text = await response.text()
    if (!response.ok) throw new Error(`Keycloak responded to ${resource} with ${response.status}: ${text}`)
    return JSON.parse(text || "null")
  }
}
