// Reads the address of a remote broker, such as mqtts://broker.example.com:8883. Pure.
import { InputError } from "../../std/InputError.ts"
import { hostPort } from "../hostPort.ts"

export interface DialAddress {
  readonly isSecure: boolean
  /** The path of the WebSocket request; undefined = MQTT without WebSocket. */
  readonly path: string | undefined
  /** An IP address without brackets, or a host name. */
  readonly host: string
  readonly port: number
}

const schemes = new Map([
  ["mqtt", { isSecure: false, isWebSocket: false, port: 1883 }],
  ["mqtts", { isSecure: true, isWebSocket: false, port: 8883 }],
  ["ws", { isSecure: false, isWebSocket: true, port: 80 }],
  ["wss", { isSecure: true, isWebSocket: true, port: 443 }]
])

/** The usual path of MQTT over WebSocket, for an address without one. */
const usualPath = "/mqtt"

export const dialAddress = (address: string): DialAddress | InputError => {
  const parts = /^([a-z]+):\/\/(\[[\da-f:.]+\]|[^\s/:@?#[\]]+)(?::(\d{1,5}))?(\/[\x21-\x7e]*)?$/i.exec(address)
  const scheme = schemes.get(parts?.[1]?.toLowerCase() ?? "")
  if (parts === null || scheme === undefined) {
    return new InputError("expected mqtt://, mqtts://, ws:// or wss://, a host and, if needed, a port")
  }
  const [, , host = "", givenPort, path] = parts
  const port = givenPort === undefined ? scheme.port : Number(givenPort)
  if (port < 1 || port > 65_535) return new InputError("the port must be from 1 to 65535")
  if (!scheme.isWebSocket && path !== undefined && path !== "/") {
    return new InputError("a path needs ws:// or wss://, because MQTT without WebSocket has no path")
  }
  return {
    isSecure: scheme.isSecure,
    path: scheme.isWebSocket ? path ?? usualPath : undefined,
    host: host.replace(/^\[(.*)\]$/, "$1"),
    port
  }
}

/** The value of the HTTP header Host. It has the port only if that is not the usual one. */
export const hostHeader = ({ host, isSecure, port }: DialAddress): string =>
  port === (isSecure ? 443 : 80) ? hostPort(host, port).replace(/:\d+$/, "") : hostPort(host, port)
