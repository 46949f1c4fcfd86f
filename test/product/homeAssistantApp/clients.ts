// A device and a browser for the tests of the app. `Dial` opens a connection to one of its ports.
import { type IClientOptions, MqttClient } from "mqtt"
import type { Socket } from "node:net"

export type Dial = () => Socket

export const connectAs = (dial: Dial, login: IClientOptions): Promise<MqttClient> =>
  new Promise((resolve, reject) => {
    const { password, username } = login
    const client = new MqttClient(dial, {
      ...username && { username, password },
      protocolVersion: 5,
      reconnectPeriod: 0
    })
    client.on("connect", () => resolve(client)).on("error", reject).on("close", () => reject(new Error("closed")))
  })

/** Returns the reason code of CONNACK, or "closed" without one. */
export const connack = (dial: Dial, username?: string, password = `${username}-password`): Promise<number | "closed"> =>
  connectAs(dial, { username, password }).then(
    (client) => client.endAsync().then(() => 0),
    ({ code }) => typeof code === "number" ? code : "closed"
  )

/** Returns the payload of each retained message, by its topic. */
export const retainedOf = async (client: MqttClient, filter: string): Promise<Record<string, string>> => {
  const found: Record<string, string> = {}
  const ended = new Promise((resolve) =>
    client.on("message", (topic, payload) => topic === "end" ? resolve(0) : found[topic] = payload.toString())
  )
  await client.subscribeAsync(filter, { qos: 1 })
  await client.subscribeAsync("end", { qos: 1 })
  await client.publishAsync("end", "", { qos: 1 })
  await ended
  await client.endAsync()
  return found
}

/** Returns "" if the broker closes the connection without a response. */
export const httpGet = (dial: Dial, path: string, ...headers: ReadonlyArray<string>): Promise<string> =>
  new Promise((resolve) => {
    let text = ""
    const socket = dial().on("data", (chunk) => text += chunk).on("error", () => {}).on("close", () => resolve(text))
    socket.write([`GET ${path} HTTP/1.0`, ...headers, "", ""].join("\r\n"))
  })

/** Returns the role in the dashboard, or else the status. The headers are those of ingress. */
export const roleOf = async (dial: Dial, user: string, ...more: ReadonlyArray<string>): Promise<string> => {
  const page = ["Host: my-home.example:8123", "Origin: http://my-home.example:8123"]
  const ingress = [
    `X-Remote-User-Id: id-${user}`,
    `X-Remote-User-Name: ${user}`,
    "X-Ingress-Path: /api/hassio_ingress/a"
  ]
  const text = await httpGet(dial, "/dashboard/login", ...page, ...ingress, ...more)
  return /"role":"(\w+)"/.exec(text)?.[1] ?? text.split(" ")[1] ?? "closed"
}
