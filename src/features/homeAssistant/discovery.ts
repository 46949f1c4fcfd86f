// The topics and the discovery messages of the broker's entities. Pure.
// Invariant: no text of a client is part of a topic or a template.
import { Result } from "effect"
import { createHash } from "node:crypto"
import packageJson from "../../../package.json" with { type: "json" }
import { BoundedMap } from "../../base/std/BoundedMap.ts"
import { getOrInsert } from "../../base/std/collections.ts"
import { wellFormedJson } from "../../base/std/text.ts"
import { sessionIdOf, shownId, tenantOfSession } from "../../config/sessionIds.ts"
import { isTenantKey } from "../../config/tenantNames.ts"
import { healthStates } from "../../metrics/AlertRow.ts"
import type { Announced } from "./announced.ts"
import { maxSensors } from "./settings.ts"

export const refreshMillis = 30_000
/** Home Assistant shows an entity as unavailable after this many seconds without a state. */
const expire_after = 3 * refreshMillis / 1000

const keys = new BoundedMap<string, string>(2 * maxSensors, { unshared: "a missing key is computed again" })

const keyOf = (clientId: string): string =>
  getOrInsert(keys, clientId, () => createHash("sha256").update(clientId).digest("hex").slice(0, 24))

export const stateTopic = (id: string): string => `emqttd/${id}/state`

export const sensorStateTopic = (id: string, clientId: string): string => `emqttd/${id}/devices/${keyOf(clientId)}`

export const brokerConfigTopic = ({ id, prefix }: Announced): string => `${prefix}/device/${id}/config`

export const sensorConfigFilter = ({ id, prefix }: Announced): string => `${prefix}/binary_sensor/${id}/+/config`

const origin = { name: "emqttd" }
const deviceOf = (id: string) => ({ identifiers: [`emqttd_${id}`], name: id })

const field = (name: string) => `{{ value_json.${name} }}`
const count = (name: string, key: string) => ({ name, state_class: "measurement", value_template: field(key) })
const attributes = (id: string, key: string) => ({
  json_attributes_topic: stateTopic(id),
  json_attributes_template: field(`${key} | tojson`)
})

const componentsOf = (id: string) => ({
  health: { name: "Health", device_class: "enum", options: healthStates, value_template: field("health") },
  problem: {
    platform: "binary_sensor",
    name: "Problem",
    device_class: "problem",
    value_template: "{{ 'OFF' if value_json.health == 'ok' else 'ON' }}"
  },
  alerts: { ...count("Alerts", "alerts.count"), ...attributes(id, "alerts.details") },
  alert_summary: { name: "Alert summary", value_template: field("alerts.summary") },
  clients: count("Clients", "clients"),
  missing_devices: { ...count("Missing devices", "missing.count"), ...attributes(id, "missing.details") },
  silent_topics: count("Silent topics", "silent_topics"),
  disk_free: {
    name: "Disk free",
    device_class: "data_size",
    state_class: "measurement",
    unit_of_measurement: "GB",
    // Home Assistant records each change, and the bytes change all the time.
    value_template: "{{ None if value_json.disk_free is none else (value_json.disk_free / 1e9) | round(2, 'floor') }}"
  }
})

type Config = readonly [topic: string, payload: string]

export const brokerConfig = (place: Announced): Config => {
  const { id } = place
  const components = Object.entries(componentsOf(id)).map(([key, component]) => [
    key,
    { platform: "sensor", unique_id: `emqttd_${id}_${key}`, expire_after, ...component }
  ])
  return [
    brokerConfigTopic(place),
    wellFormedJson({
      device: { ...deviceOf(id), model: "emqttd", sw_version: packageJson.version },
      origin,
      state_topic: stateTopic(id),
      components: Object.fromEntries(components)
    })
  ]
}

/** Takes a `clientKeyOf`. Home Assistant ignores `client_id` and `tenant_key`. */
export const sensorConfig = (place: Announced, clientId: string, name: string): Config => [
  `${place.prefix}/binary_sensor/${place.id}/${keyOf(clientId)}/config`,
  JSON.stringify({
    name: name.toWellFormed(),
    client_id: shownId(clientId),
    tenant_key: tenantOfSession(clientId),
    unique_id: `emqttd_${place.id}_${keyOf(clientId)}`,
    device_class: "connectivity",
    state_topic: sensorStateTopic(place.id, clientId),
    expire_after,
    device: deviceOf(place.id),
    origin
  })
]

/** Undefined if a plugin has changed the message. */
export const clientIdOfConfig = (payload: string): string | undefined => {
  const { client_id, tenant_key }: Record<string, unknown> =
    Result.getOrUndefined(Result.try(() => JSON.parse(payload))) ?? {}
  if (typeof client_id !== "string") return undefined
  return isTenantKey(tenant_key) ? sessionIdOf(client_id, tenant_key) : client_id
}
