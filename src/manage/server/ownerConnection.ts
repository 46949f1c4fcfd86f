// Turns a request on the admin socket into an MQTT connection, for `emqttd pub`, `sub` and the other built-in clients
// (mqttClient/OwnerLogin.ts). Whoever can open that socket owns the broker, so the client is a superuser. There is no
// secret that another program could get. The client names the address that it was about to connect to, and joins the
// listener of that address.
import { Buffer } from "node:buffer"
import * as path from "node:path"
import { unixPath } from "../../base/platform/hostPort.ts"
import { WrappedSocket } from "../../base/platform/Tcp.ts"
import { takePark } from "../../broker/http/parking.ts"
import { upgradeResponse } from "../../broker/http/Upgrade.ts"
import { authenticatorsOf } from "../../config/anonymousAccess.ts"
import { OwnerStatus } from "../mqttClient/OwnerLogin.ts"
import type { Parts } from "./NodeParts.ts"

class OwnerSocket extends WrappedSocket {
  readonly isOwner = true
}

const switching = Buffer.from(`HTTP/1.1 ${OwnerStatus.Connected} Switching Protocols\r\nupgrade: mqtt\r\n\r\n`)

/** `host` is a loopback address, "localhost", or `unix:` and an absolute path. */
const isAt = (bound: { readonly address: string; readonly port: number }, host: string, port: number): boolean => {
  const file = unixPath(bound.address)
  if (file !== undefined) return path.resolve(file) === unixPath(host)
  if (unixPath(host) !== undefined || bound.port !== port) return false
  return ["0.0.0.0", "::", host, ...host === "localhost" ? ["127.0.0.1", "::1"] : []].includes(bound.address)
}

export const ownerConnection = (node: Parts<"currentSettings" | "listeners">, request: Request): Response => {
  const query = new URL(request.url).searchParams
  const found = node.listeners.list().find((one) =>
    one.status === "running" && one.type === query.get("type") &&
    isAt(one, query.get("host") ?? "", Number(query.get("port")))
  )
  const listener = node.listeners.open.find(({ settings }) => settings.name === found?.name)
  if (listener === undefined) return new Response(null, { status: OwnerStatus.NoSuchListener })
  const { currentSettings: settings } = node
  const needsNoLogin = settings.access.anonymous === "loopback" &&
    authenticatorsOf(settings, listener.settings).includes("anonymous")
  // An operator who tries such a listener without a certificate wants to see the refusal.
  const needsCertificate = listener.settings.type === "tls" && listener.settings.clientCertificate === "required"
  if (needsNoLogin || needsCertificate) return new Response(null, { status: OwnerStatus.UsePort })
  // The limits of the listener bound these connections, and they leave the admin socket free for ctl.
  takePark(request)?.(() => {})
  return upgradeResponse((socket) => {
    socket.write(switching, 0, switching.length)
    const state = listener.open(new OwnerSocket(socket))
    return {
      data: (chunk) => listener.data(state, chunk),
      drain: () => listener.drain(state),
      close: () => listener.close(state)
    }
  })
}
