// Starts Home Assistant Core in the shell of a guide, where it has only loopback, and uses its HTTP API.
import { assert } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import type { Guide } from "../docs/guides/Guide.ts"
import { built } from "./Library.ts"

const client_id = "http://127.0.0.1:8123/"

export class HomeAssistant {
  private readonly url: string
  private token = ""
  private entry = ""

  private constructor(port: number) {
    this.url = `http://127.0.0.1:${port}`
  }

  static async start(guide: Guide): Promise<HomeAssistant> {
    // Without this file, it would load default_config, which needs many more packages.
    await guide.shell(`mkdir hass; echo 'logger: { default: warning }' >hass/configuration.yaml
      ${built("home-assistant/bin/hass")} -c hass --skip-pip >"$GUIDE_OWN/hass.log" 2>&1 &
      until curl -sf ${client_id}api/onboarding; do kill -0 $!; sleep 1; done`)
    const home = new HomeAssistant(await guide.expose(8123))
    const user = { client_id, name: "Ann", username: "ann", password: "PASSWORD", language: "en" }
    const { auth_code: code } = await home.post("/api/onboarding/users", user)
    const grant = new URLSearchParams({ client_id, grant_type: "authorization_code", code: code! })
    home.token = (await home.post("/auth/token", grant))["access_token"]!
    await guide.shell(`until curl -sf -H 'Authorization: Bearer ${home.token}' ${client_id}api/core/state |
      grep '"RUNNING"'; do sleep 1; done`)
    return home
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

  async addMqtt(port: number, otherSettings: object): Promise<void> {
    this.entry = await this.submit("/api/config/config_entries/flow", "mqtt", {
      broker: "127.0.0.1",
      port,
      protocol: "5",
      username: "homeassistant",
      password: "PASSWORD",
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
}
