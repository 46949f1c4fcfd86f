// Finds changes after which an administrator could not reach the HTTP API any more. Pure. The local `emqttd ctl` may make
// them, because its socket does not depend on stored settings.
import { enabledHttpListeners, httpTable } from "../../config/httpListeners.ts"
import { http } from "../../config/sections/http.ts"
import type { NamedHttpListener, Settings } from "../../config/Settings.ts"
import { admitsBy, isWithin, networksOf } from "../../platform/network.ts"
import { unknownAddress } from "../../platform/Tcp.ts"
import type { KeyError } from "../errors.ts"

const advice = "Run emqttd ctl config on the machine of a node for this change"

/** An HTTP client has to use another address or protocol after a change of these. */
const wayIn = ["address", "port", "path", "proxyProtocol", "trustForwardedFor", "tlsVersions", "ciphers"] as const

/** A browser cannot load the page or send a change below these limits. */
const leastLimits = [
  ["maxConnections", 16],
  ["maxRequests", 16],
  ["maxHeader", 8 * 1024],
  ["maxBody", 16 * 1024],
  ["requestTimeoutMillis", 1_000]
] as const

const loopback = networksOf(["127.0.0.0/8", "::1"])

/** `address` is that of the HTTP client. It is "" if another node has passed the request on. */
export const lockOutErrors = (before: Settings, after: Settings, address: string): ReadonlyArray<KeyError> => {
  const reachable = enabledHttpListeners(before).filter((one) => mayHaveUsed(one, address))
  const barred = reachable.flatMap((one) => {
    const key = barringKey(one, enabledHttpListeners(after).find(({ name }) => name === one.name), address)
    return key === undefined ? [] : [`${httpTable(one)}.${key}`]
  })
  const keys = [
    ...(barred.length === reachable.length ? barred : []),
    ...(before.http.hosts.every((host) => after.http.hosts.includes(host)) ? [] : ["http.hosts"]),
    ...leastLimits.filter(([name, least]) => after.http[name] < Math.min(least, before.http[name]))
      .map(([name]) => `http.${http.fields[name].key}`)
  ]
  return keys.map((key) => ({ key, message: `this could lock you out of the HTTP API. ${advice}` }))
}

/** Behind a proxy, the address of the HTTP client is not the one that the listener sees. */
const seesClient = (listener: NamedHttpListener, address: string): boolean =>
  address !== "" && address !== unknownAddress && !listener.trustForwardedFor

const mayHaveUsed = (listener: NamedHttpListener, address: string): boolean => {
  if (!seesClient(listener, address) || listener.proxyProtocol) return true
  return admitsBy(listener)(address) && (isWithin(loopback, address) || !isWithin(loopback, listener.address))
}

/** Returns the key whose change keeps the HTTP client from using this listener as before. */
const barringKey = (before: NamedHttpListener, after: NamedHttpListener | undefined, address: string) => {
  if (after === undefined) return "enabled"
  const differs = (name: keyof NamedHttpListener) => JSON.stringify(before[name]) !== JSON.stringify(after[name])
  // A listener on every address can still be reached on the former one.
  const changed = wayIn.find((name) => differs(name) && !(name === "address" && after.address === "0.0.0.0"))
  if (changed !== undefined) return http.fields[changed].key
  if ((before.certificate === "") !== (after.certificate === "")) return "certificate"
  const isAdmitted = seesClient(after, address) && admitsBy(after)(address)
  return isAdmitted ? undefined : (["allow", "deny"] as const).find(differs)
}
