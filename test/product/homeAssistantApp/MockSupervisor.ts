// The parts of the Supervisor's API that the app uses, with the permissions that the app's config.yaml asks for. It
// follows the Supervisor's modules auth, api/auth, api/proxy, api/discovery, api/services and api/middleware/security.
import type { Server, ServerWebSocket } from "bun"
import * as fs from "node:fs"
import type { Options } from "../../../packaging/home-assistant/src/Options.ts"
import type { MqttService } from "../../../packaging/home-assistant/src/Supervisor.ts"
import { projectRoot } from "../../support/brokerCommand.ts"

export const appFolder = `${projectRoot}/packaging/home-assistant`

export interface AppConfig {
  readonly version: string
  readonly timeout: number
  readonly watchdog: string
  readonly tmpfs?: boolean
  readonly map: ReadonlyArray<{ readonly type: string }>
  readonly auth_api?: boolean
  readonly homeassistant_api?: boolean
  readonly discovery: ReadonlyArray<string>
  readonly services: ReadonlyArray<string>
  readonly ingress_port: number
  readonly backup_pre: string
  readonly backup_post: string
  readonly backup_exclude: ReadonlyArray<string>
  readonly ports: Readonly<Record<string, number>>
  readonly options: Options
}

export const appConfig = () =>
  Bun.YAML.parse(fs.readFileSync(`${appFolder}/repository/emqttd/config.yaml`, "utf8")) as AppConfig

type Access = Partial<MqttService>

interface Command {
  readonly type: string
  readonly id: number
  readonly access_token?: string
  readonly event_type: string
}

const user = (name: string, group: string, more: object = {}) => ({
  id: `id-${name}`,
  username: name,
  is_owner: false,
  is_active: true,
  group_ids: [group],
  ...more
})

const ok = (data: object = {}) => Response.json({ result: "ok", data })
const error = (message: string, status = 400) => Response.json({ result: "error", message }, { status })
const plain = (status: number) => new Response(`${status}`, { status })

type Socket = ServerWebSocket<{ isAuthenticated: boolean; readonly events: Map<string, number> }>

export class MockSupervisor {
  readonly token = crypto.randomUUID()
  /** Each password is the user's name and "-password". */
  readonly users = [
    user("owner", "system-users", { is_owner: true }),
    user("admin", "system-admin"),
    user("former", "system-admin", { is_active: false }),
    user("plug", "system-users"),
    user("lamp", "system-users"),
    user("sam", "system-users")
  ]
  discovery: Access | undefined = undefined
  service: Access | undefined = undefined
  /** False while the Supervisor sets itself up. */
  isReady = true
  /** Runs after the Supervisor has decided about a login. */
  afterAuth = () => {}
  readonly server: Server<Socket["data"]>
  private isCoreRunning = true
  private readonly cachedLogins = new Map<string, string>()
  private readonly sockets = new Set<Socket>()
  private readonly config = appConfig()

  /** Listens on a Unix socket, or else on loopback. */
  constructor(unix?: string) {
    this.server = Bun.serve<Socket["data"]>({
      ...unix === undefined ? { hostname: "127.0.0.1", port: 0 } : { unix },
      fetch: (request) => this.respond(request),
      websocket: {
        open: (socket) => {
          this.sockets.add(socket)
          socket.send(JSON.stringify({ type: "auth_required" }))
        },
        message: (socket, text) => this.onCommand(socket, JSON.parse(String(text))),
        close: (socket) => void this.sockets.delete(socket)
      }
    })
  }

  setCoreRunning(isRunning: boolean): void {
    this.isCoreRunning = isRunning
    if (!isRunning) { for (const socket of this.sockets) socket.close() }
  }

  setGroup(name: string, group: string): void {
    this.users.find(({ username }) => username === name)!.group_ids = [group]
    for (const socket of this.sockets) {
      const id = socket.data.events.get("user_updated")
      if (id !== undefined) socket.send(JSON.stringify({ id, type: "event", event: { event_type: "user_updated" } }))
    }
  }

  private onCommand(socket: Socket, { access_token, event_type, id, type }: Command): void {
    const send = (message: object) => void socket.send(JSON.stringify(message))
    if (!socket.data.isAuthenticated) {
      socket.data.isAuthenticated = access_token === this.token && this.config.homeassistant_api === true
      return send({ type: socket.data.isAuthenticated ? "auth_ok" : "auth_invalid" })
    }
    if (type === "subscribe_events") socket.data.events.set(event_type, id)
    const success = type === "subscribe_events" || type === "config/auth/list"
    send({ id, type: "result", success, result: type === "config/auth/list" ? this.users : null })
  }

  private async respond(request: Request): Promise<Response | undefined> {
    const { headers, method } = request
    const route = `${method} ${new URL(request.url).pathname}`
    const bearer = headers.get("authorization")?.split(" ").at(-1)
    if (!this.isReady) return error("System is not ready with state: setup")
    if (route === "GET /core/websocket") {
      const data = { isAuthenticated: false, events: new Map() }
      return this.isCoreRunning && this.server.upgrade(request, { data }) ? undefined : plain(502)
    }
    if (route === "GET /core/api/") {
      if (bearer !== this.token || this.config.homeassistant_api !== true) return plain(401)
      return this.isCoreRunning ? Response.json({ message: "API running." }) : plain(502)
    }
    const token = headers.get("x-supervisor-token") ?? bearer
    if (token !== this.token) return plain(token === undefined ? 401 : 403)
    const body = method === "POST" ? await request.json() : {}
    if (route === "POST /auth") {
      if (this.config.auth_api !== true) return error("no access", 403)
      if (bearer !== undefined || headers.get("content-type") !== "application/json") return plain(401)
      const isRight = this.checkLogin(body.username, body.password)
      this.afterAuth()
      return isRight ? ok() : plain(401)
    }
    if (route === "POST /discovery") {
      if (!this.config.discovery.includes(body.service)) return error("no access", 403)
      this.discovery = body.config
      return ok({ uuid: "1" })
    }
    if (!route.endsWith(" /services/mqtt") || !this.config.services.includes("mqtt:provide")) return plain(403)
    if (method === "POST") {
      if (!["3.1", "3.1.1"].includes(body.protocol)) return error("invalid protocol")
      if (this.service !== undefined) return error("already provided", 409)
      this.service = body
      return ok()
    }
    if (this.service === undefined) return error("not provided", method === "GET" ? 400 : 404)
    if (method === "GET") return ok(this.service)
    this.service = undefined
    return ok()
  }

  private checkLogin(name: string, password: string): boolean {
    if (!this.isCoreRunning || this.cachedLogins.has(name)) return this.cachedLogins.get(name) === password
    const found = this.users.find(({ username }) => username === name.trim().toLowerCase().replaceAll("ſ", "s"))
    const isRight = found?.is_active === true && password === `${found.username}-password`
    if (isRight) this.cachedLogins.set(name, password)
    return isRight
  }
}
