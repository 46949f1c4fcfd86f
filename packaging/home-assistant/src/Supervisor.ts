// A client of the Supervisor's API.

export interface MqttService {
  readonly host: string
  readonly port: number
  readonly ssl: boolean
  readonly protocol: string
  readonly username?: string
  readonly password?: string
}

interface SupervisorResponse {
  readonly status: number
  readonly text: string
}

export class Supervisor {
  readonly url: string
  readonly token: string

  constructor(url: string, token: string) {
    this.url = url
    this.token = token
  }

  /** Throws if no response comes. `/auth` would take a header Authorization for the login to check. */
  async request(method: string, path: string, body?: object): Promise<SupervisorResponse> {
    const response = await fetch(this.url + path, {
      method,
      headers: {
        "content-type": "application/json",
        ...path.startsWith("/core/") ? { authorization: `Bearer ${this.token}` } : { "x-supervisor-token": this.token }
      },
      body: body === undefined ? null : JSON.stringify(body),
      signal: AbortSignal.timeout(10_000)
    })
    return { status: response.status, text: await response.text() }
  }

  /** Throws unless the Supervisor accepts it. The error leaves out the response, which may quote a password. */
  async post(path: string, body: object): Promise<void> {
    const { status } = await this.request("POST", path, body)
    if (status !== 200) throw new Error(`POST ${path}: status ${status}`)
  }

  /** The proxy to Home Assistant makes the same test as `/auth`. */
  async isCoreRunning(): Promise<boolean> {
    return (await this.request("GET", "/core/api/")).status === 200
  }

  /** Returns undefined if no app provides the service. */
  async mqttService(): Promise<MqttService | undefined> {
    const { status, text } = await this.request("GET", "/services/mqtt")
    return status === 200 ? JSON.parse(text).data : undefined
  }
}
