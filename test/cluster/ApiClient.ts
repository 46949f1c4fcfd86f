// Requests to the HTTP API of a broker in this process, with a key of its own for each role.
import { type ApiKey, hashSecret } from "../../src/access/keys/ApiKey.ts"
import type { Broker } from "../../src/app/Broker.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { resourcesOf } from "../../src/manage/resources.ts"
import { features } from "../../src/app/features.ts"

// Vitest compiles a file at its first import. That must not count towards the time in which a node has to respond.
await Promise.all([
  import("../../src/manage/server/webHandler.ts"),
  ...resourcesOf(features).map(({ loadHandlers }) => loadHandlers())
])

const roles = ["administrator", "viewer", "publisher"] as const
export type Role = (typeof roles)[number]

/** The API listens on a port that the system chooses. */
export const withHttp = (settings: Settings): Settings => ({
  ...settings,
  http: { ...settings.http, enabled: true, port: 0 }
})

export class ApiClient {
  readonly url: string

  constructor({ builtIn, httpAddresses: [address] }: Broker) {
    this.url = `http://127.0.0.1:${address?.port}`
    const key = (role: Role): ApiKey => ({
      name: role,
      secretHash: hashSecret("secret"),
      role,
      topics: [],
      since: 0,
      expiresAt: null
    })
    builtIn.keys.useFile(roles.map(key))
  }

  /** `body`: as JSON. */
  async call(method: string, path: string, { body, role = "administrator" }: { body?: unknown; role?: Role } = {}) {
    const response = await fetch(this.url + path, {
      method,
      headers: {
        authorization: `Basic ${btoa(`${role}:secret`)}`,
        connection: "close",
        ...(body === undefined ? {} : { "content-type": "application/json" })
      },
      ...(body === undefined ? {} : { body: JSON.stringify(body) })
    })
    const text = await response.text()
    const missing = JSON.parse(response.headers.get("emqttd-missing") ?? "[]")
    return { status: response.status, body: text === "" ? undefined : JSON.parse(text), missing }
  }
}
