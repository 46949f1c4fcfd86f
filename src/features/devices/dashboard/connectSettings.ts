// The settings with which a device connects, in the forms of three programs. Pure.
import { commandText } from "../../../dashboard/format/names.ts"
import type { NewDevice } from "../onboarding/api.ts"

export interface Server {
  readonly host: string
  readonly port: number
  readonly isTls: boolean
  /** The broker's own CA, if the certificate is not from a public one. */
  readonly ca: string | undefined
}

/** A topic that the device may use. */
const sampleTopic = ({ name, client_id = name, topics }: NewDevice): string =>
  topics?.[0]?.split("/").map((level) =>
    level === "%u" ? name : level === "%c" ? client_id : level === "+" || level === "#" ? "test" : level
  ).join("/") ?? "test"

export const mosquittoLine = ({ ca, host, isTls, port }: Server, device: NewDevice): string => {
  const { name, client_id = name, password = "PASSWORD" } = device
  const trust = !isTls ? [] : ca === undefined ? ["--capath", "/etc/ssl/certs"] : ["--cafile", "emqttd-ca.crt"]
  const login = ["-i", client_id, "-u", name, "-P", password]
  return commandText([
    "mosquitto_pub",
    "-h",
    host,
    "-p",
    `${port}`,
    ...trust,
    ...login,
    "-q",
    "1",
    "-t",
    sampleTopic(device),
    "-m",
    "hello"
  ])
}

/** Tasmota takes these values as commands to clear a setting, or to restore its default. */
export const isTasmotaShortcut = (value: string): boolean => /^[01"]$/.test(value)

/**
 * Tasmota resets a `Topic` that equals `MqttClient`. So the topic is the user name, and the client id differs from it,
 * unless the login is bound to that id. `Backlog` ends a command at each semicolon, so such a value needs its own line.
 */
export const tasmotaLines = ({ ca, host, isTls, port }: Server, device: NewDevice): string => {
  const { client_id, name, password = "PASSWORD" } = device
  const hasTopic = /^[\w-]{2,32}$/.test(name) && name !== client_id
  const commands = [
    `MqttHost ${host}`,
    `MqttPort ${port}`,
    `SetOption103 ${Number(isTls)}`,
    ...isTls ? [`SetOption132 ${Number(ca !== undefined)}`] : [],
    ...hasTopic ? [`Topic ${name}`] : [],
    ...client_id === undefined ? [] : [`MqttClient ${client_id}`],
    `MqttUser ${name}`,
    `MqttPassword ${password}`
  ]
  const alone = commands.filter((one) => one.includes(";"))
  return [`Backlog ${commands.filter((one) => !alone.includes(one)).join("; ")}`, ...alone].join("\n")
}

/** A string of JSON is also one of YAML. */
export const esphomeLines = ({ ca, host, port }: Server, device: NewDevice): string => {
  const { name, client_id = name, password = "PASSWORD" } = device
  const values = Object.entries({ broker: host, port, client_id, username: name, password })
  return [
    "mqtt:",
    ...values.map(([key, value]) => `  ${key}: ${JSON.stringify(value)}`),
    ...ca === undefined ? [] : ["  certificate_authority: |", ...ca.trim().split("\n").map((line) => `    ${line}`)]
  ].join("\n")
}
