// Starts Home Assistant Core in the shell of a guide, where it has only loopback, and uses its HTTP API.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import type { Guide } from "../docs/guides/Guide.ts"
import { built } from "./Library.ts"

const client_id = "http://127.0.0.1:8123/"
const launch = `${built("home-assistant/bin/hass")} -c hass --skip-pip >>"$GUIDE_OWN/hass.log" 2>&1 & hass=$!`

export class HomeAssistant {
  private readonly guide: Guide
  private readonly url: string
  private token = ""
  private entry = ""

  private constructor(guide: Guide, port: number) {
    this.guide = guide
    this.url = `http://127.0.0.1:${port}`
  }

  /** `configuration` is further YAML. */
  static async start(guide: Guide, configuration = ""): Promise<HomeAssistant> {
    // Without this file, it would load default_config, which needs many more packages.
    fs.mkdirSync(path.join(guide.folder, "hass"))
    const file = path.join(guide.folder, "hass/configuration.yaml")
    fs.writeFileSync(file, `logger: { default: warning }\n${configuration}`)
    await guide.shell(`${launch}
      until command curl -sf ${client_id}api/onboarding; do kill -0 $hass; sleep 1; done`)
    const home = new HomeAssistant(guide, await guide.expose(8123))
    const user = { client_id, name: "Ann", username: "ann", password: "PASSWORD", language: "en" }
    const { auth_code: code } = await home.post("/api/onboarding/users", user)
    const grant = new URLSearchParams({ client_id, grant_type: "authorization_code", code: code! })
    home.token = (await home.post("/auth/token", grant))["access_token"]!
    await home.whenRunning()
    return home
  }

  async restart(): Promise<void> {
    await this.guide.shell(`kill $hass; wait $hass; ${launch}`)
    await this.whenRunning()
  }

  private async whenRunning(): Promise<void> {
    await this.guide.shell(`until command curl -sf -H 'Authorization: Bearer ${this.token}' ${client_id}api/core/state |
      grep '"RUNNING"'; do kill -0 $hass; sleep 1; done`)
  }

  private async post<Result = Record<string, string>>(route: string, body: object): Promise<Result> {
    const response = await fetch(this.url + route, {
      method: "POST",
      headers: this.token === "" ? {} : { authorization: `Bearer ${this.token}` },
      body: body instanceof FormData || body instanceof URLSearchParams ? body : JSON.stringify(body)
    })
    const text = await response.text()
    assert.isTrue(response.ok, `${route}: ${text}`)
    return JSON.parse(text)
  }

  /** Fills in a form, and returns the ID of its entry. */
  private async submit(flows: string, handler: string, fields: object): Promise<string> {
    const { flow_id } = await this.post(flows, { handler })
    const reply = await this.post<{ type: string; result?: { entry_id: string } }>(`${flows}/${flow_id}`, fields)
    assert.strictEqual(reply.type, "create_entry", JSON.stringify(reply))
    return reply.result?.entry_id ?? handler
  }

  /** Returns the settings that make it trust this CA. */
  async trust(file: string): Promise<object> {
    const form = new FormData()
    form.set("file", new Blob([fs.readFileSync(file)]), path.basename(file))
    return { set_ca_cert: "custom", certificate: (await this.post("/api/file_upload", form))["file_id"] }
  }

  /** Replaces the integration if there is one. */
  async addMqtt(port: number, otherSettings: object, password = "PASSWORD"): Promise<void> {
    if (this.entry !== "") {
      const headers = { authorization: `Bearer ${this.token}` }
      await fetch(`${this.url}/api/config/config_entries/entry/${this.entry}`, { method: "DELETE", headers })
    }
    this.entry = await this.submit("/api/config/config_entries/flow", "mqtt", {
      broker: "127.0.0.1",
      port,
      protocol: "5",
      username: "homeassistant",
      password,
      other_settings: { set_client_cert: false, set_ca_cert: "off", ...otherSettings }
    })
  }

  /** It then connects again. */
  async setDiscoveryQos(qos: number): Promise<void> {
    const status = "homeassistant/status"
    const options = { discovery_qos: qos, birth_topic: status, birth_payload: "online", will_topic: status }
    await this.submit("/api/config/config_entries/options/flow", this.entry, options)
  }

  /** Counts all MQTT entities, and those with this state. */
  count(state: string): Promise<[number, number]> {
    const template = `{% set all = integration_entities('mqtt') %}
      [{{ all | count }}, {{ all | select('is_state', '${state}') | list | count }}]`
    return this.post("/api/template", { template })
  }

  /** The states of all MQTT entities, by their IDs. */
  async states(): Promise<Record<string, string>> {
    const template = `{% set all = integration_entities('mqtt') | list %}
      {{ dict(zip(all, all | map('states'))) | to_json }}`
    return this.post("/api/template", { template })
  }

  attribute(entity: string, name: string): Promise<unknown> {
    return this.post("/api/template", { template: `{{ state_attr('${entity}', '${name}') | to_json }}` })
  }

  /** Sends one command of the WebSocket API, and returns its result. */
  async command<Result>(type: string): Promise<Result> {
    const socket = new WebSocket(`${this.url.replace("http", "ws")}/api/websocket`)
    return new Promise<Result>((resolve, reject) => {
      socket.addEventListener("close", () => reject(new Error(`${type} has no result`)))
      socket.addEventListener("message", ({ data }) => {
        const { result, type: kind } = JSON.parse(data)
        if (kind === "result") return resolve(result)
        socket.send(JSON.stringify(kind === "auth_ok" ? { id: 1, type } : { type: "auth", access_token: this.token }))
      })
    }).finally(() => socket.close())
  }
}
