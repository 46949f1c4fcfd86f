// The devices of the plant. The client IDs of the operator and of the tenants overlap.
import type { DeviceKind } from "./Plant.ts"

export const ofOperator: ReadonlyArray<DeviceKind> = [
  { id: "press", library: "MQTT.js 5", login: "certificate" },
  { id: "oven", library: "MQTT.js 3", login: "password" },
  { id: "forklift", library: "MQTT.js 5", login: "password", roams: true },
  { id: "lab", library: "Paho Python 5", login: "certificate" },
  { id: "crane", library: "Paho Go 3", login: "password" },
  { id: "tractor", library: "MQTT.js 5", login: "password", hasSlowLink: true },
  { id: "ingest", library: "MQTT.js 5", login: "password", onlyListens: true },
  { id: "backend", library: "MQTT.js 5", login: "password", readsAll: true, onlyListens: true },
  { id: "archive", library: "MQTT.js 5", login: "password", readsAll: true, onlyListens: true }
]

const ofEachTenant: ReadonlyArray<DeviceKind> = [
  { id: "press", library: "MQTT.js 5", login: "certificate", readsAll: true },
  { id: "forklift", library: "MQTT.js 5", login: "password", roams: true }
]

export const tenants: Readonly<Record<string, ReadonlyArray<DeviceKind>>> = {
  acme: [...ofEachTenant, { id: "lab", library: "Paho Python 3", login: "certificate" }],
  globex: [...ofEachTenant, { id: "crane", library: "Paho Go 3", login: "password" }]
}
