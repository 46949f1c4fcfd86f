// The warnings that follow from the values of the settings, wherever these come from.
import { hostname, networkInterfaces } from "node:os"
import { jwtWarnings } from "./sections/authenticators/jwt.ts"
import { isLoopback } from "../base/platform/addresses.ts"
import { dialAddress } from "../base/platform/outbound/dialAddress.ts"
import { InputError } from "../base/std/InputError.ts"
import { azureTopics } from "../features/bridges/settings/bridgePresets.ts"
import { clusterWarnings } from "./clusterErrors.ts"
import { databaseWarnings } from "./database/databasesIn.ts"
import { isTlsType } from "./listenerTypes.ts"
import { backup } from "../features/backups/settings/backup.ts"
import type { BridgeSettings, Settings } from "./Settings.ts"
import { ssoWarnings } from "../features/sso/settings/ssoErrors.ts"
import { firstPlaceholder } from "./TopicTemplate.ts"

export const settingsWarnings = (settings: Settings): ReadonlyArray<string> => [
  ...plainListenerWarnings(settings),
  ...bridgeWarnings(settings),
  ...placeholderWarnings(settings),
  ...clusterWarnings(settings),
  ...backupWarnings(settings),
  ...jwtWarnings(settings),
  ...ssoWarnings(settings.sso),
  ...databaseWarnings(settings)
]

const backupWarnings = ({ backup: { directory, intervalMillis, keep } }: Settings): ReadonlyArray<string> =>
  directory === "" && (intervalMillis !== backup.defaults.intervalMillis || keep !== backup.defaults.keep)
    ? ["backup.directory is not set, so there are no scheduled backups"]
    : []

/** The type defaults to "tcp", so it is easy to forget. It is no error, because released versions start with it. */
const plainListenerWarnings = ({ listeners }: Settings): ReadonlyArray<string> =>
  listeners.flatMap(
    ({ ca, certificate, ciphers, clientCertificate, crl, enabled, key, name, sniCertificates, type }) => {
      const asksForTls = [ca, certificate, ciphers, crl, key].some((value) => value !== "") ||
        sniCertificates.length > 0 || clientCertificate !== "off"
      if (!enabled || !asksForTls || isTlsType(type)) return []
      return `listeners.${name} has TLS settings, but its type is "${type}": it neither encrypts nor checks client ` +
        `certificates. Set type = "${type === "ws" ? "wss" : "tls"}"`
    }
  )

/** These topics belong to no client, and a topic may really have such a level. */
const placeholderWarnings = ({ access, bridges, connection, rewrite, streams }: Settings): ReadonlyArray<string> =>
  Object.entries({
    "access.refused_subscriptions": access.refusedSubscriptions,
    "connection.response_information": [connection.responseInformation],
    "rewrite.rules.filter": rewrite.rules.map(({ filter }) => filter),
    ...Object.fromEntries(streams.map(({ filters, name }) => [`streams.${name}.filters`, filters])),
    ...Object.fromEntries(bridges.map(({ localStatusTopic, name, remoteStatusTopic, topics }) => [`bridges.${name}`, [
      localStatusTopic,
      remoteStatusTopic,
      ...topics.flatMap(({ filter, localPrefix, remotePrefix }) => [filter, localPrefix, remotePrefix])
    ]]))
  }).flatMap(([setting, topics]) => {
    const [placeholder] = topics.flatMap((topic) => firstPlaceholder(topic) ?? [])
    return placeholder === undefined ? [] : `${setting} takes no placeholders, so ${placeholder} is plain text`
  })

/** The broker gives this advice to a bridge that has reached it from the same broker or cluster. */
export const ownBridgeAdvice =
  `with MQTT 5 a broker drops its own messages as duplicates; write protocol = "3.1.1", or use a message rule`

const isThisMachine = (host: string): boolean =>
  isLoopback(host) || host.toLowerCase() === hostname().toLowerCase() ||
  Object.values(networkInterfaces()).flat().some((one) => one?.address === host)

const isOwnListener = ({ listeners }: Settings, address: string): boolean => {
  const read = dialAddress(address)
  return !(read instanceof InputError) && listeners.some(({ address: bound, enabled, port }) => {
    if (!enabled || port !== read.port) return false
    if (["", "0.0.0.0", "::"].includes(bound)) return isThisMachine(read.host)
    return bound === read.host || (isLoopback(bound) && read.host.toLowerCase() === "localhost")
  })
}

const warningsOfBridge = (settings: Settings, bridge: BridgeSettings): ReadonlyArray<string> => {
  const { addresses, clientId, name, peer, protocol, remoteStatusTopic } = bridge
  const found: Array<string> = []
  if (protocol !== "3.1.1" && addresses.some((address) => isOwnListener(settings, address))) {
    found.push(`bridges.${name}.addresses: the remote broker is this broker itself, and ${ownBridgeAdvice}`)
  }
  const { events } = azureTopics(clientId)
  if (peer === "azure-iot-hub" && remoteStatusTopic !== "" && !remoteStatusTopic.startsWith(events)) {
    found.push(`bridges.${name}.remote_status_topic: Azure IoT Hub only accepts messages to "${events}"`)
  }
  return found
}

/** Finds settings of bridges that cannot work, but with which the broker still starts. */
export const bridgeWarnings = (settings: Settings): ReadonlyArray<string> =>
  settings.bridges.flatMap((bridge) => warningsOfBridge(settings, bridge))
