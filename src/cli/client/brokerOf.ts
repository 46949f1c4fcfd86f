// Turns options into the address of the broker, TLS settings, the session, the will, properties and messages, for
// `emqttd pub`, `sub` and `bench`. Options that do not fit together throw a UsageError.
import { readdirSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import type { SecureVersion } from "node:tls"
import { isFirstProcess } from "../../base/platform/firstProcess.ts"
import { systemCas } from "../../base/platform/outbound/systemCas.ts"
import { pemBlocks } from "../../base/platform/pem.ts"
import { binaryToPem, textToPem } from "../../base/platform/toPem.ts"
import { errorMessage } from "../../base/std/errors.ts"
import type { Warn } from "../../base/terminal/StandardOutput.ts"
import { nearest } from "../../config/suggest.ts"
import type { BrokerAccess, BrokerTls } from "../../manage/mqttClient/BrokerAccess.ts"
import type { ClientSession } from "../../manage/mqttClient/BrokerClient.ts"
import { withOwnerLogin } from "../../manage/mqttClient/OwnerLogin.ts"
import type { ClientWill } from "../../mqtt/encodeClient.ts"
import type { ProtocolVersion } from "../../mqtt/Packet.ts"
import { Property } from "../../mqtt/Properties.ts"
import {
  formOf,
  type PropertyEntry,
  type PropertyForm,
  type PropertyList,
  propertyNames
} from "../../mqtt/propertyList.ts"
import { validateTopicName } from "../../mqtt/Topic.ts"
import { adminSockets } from "./adminSockets.ts"
import { asBytes, asText, type ClientArguments, UsageError } from "./ClientArguments.ts"
import type { benchOptions, pubOptions, subOptions } from "./options.ts"

/** Each container has a process 1, and clients with the same id disconnect each other. */
const processNumber = isFirstProcess ? Math.floor(Math.random() * 1e9) : process.pid

type BrokerOption = Extract<keyof typeof benchOptions, keyof typeof pubOptions>
type SessionName = Extract<keyof typeof subOptions, keyof typeof pubOptions>

export const contentOf = (file: string): Buffer => {
  try {
    return readFileSync(file)
  } catch (error) {
    throw new Error(`cannot read ${file}: ${errorMessage(error)}`, { cause: error })
  }
}

interface BrokerUrl {
  readonly isSecure: boolean
  readonly username: string | undefined
  readonly password: string | undefined
  readonly host: string
  readonly port: number | undefined
  readonly topic: string
}

/** The URL has the user name and the password without percent encoding. */
export const urlOf = (url: string | undefined): BrokerUrl | undefined => {
  if (url === undefined) return undefined
  const parts = /^mqtt(s?):\/\/(?:([^:@/]*)(?::([^@/]*))?@)?(\[[^\]/]+\]|[^:/]+)(?::(\d{1,5}))?\/(.+)$/is.exec(url)
  if (parts === null) {
    throw new UsageError(`-L ${url}: expected mqtt://[USER[:PASSWORD]@]HOST[:PORT]/TOPIC, or mqtts:// for TLS`)
  }
  const [, secure = "", username, password, host = "", port, topic = ""] = parts
  return {
    isSecure: secure !== "",
    username,
    password,
    host: host.replace(/^\[(.*)\]$/, "$1"),
    port: port === undefined ? undefined : Number(port),
    topic
  }
}

/**
 * PEM is ASCII, so it is safe to remove a byte order mark and the extra bytes of UTF-16. `decodePem` is not used,
 * because it loads Effect, which would slow the start of the clients.
 */
const pemOf = (file: string): string => {
  const bytes = contentOf(file)
  const pem = binaryToPem(bytes) ??
    textToPem(Buffer.from(bytes.filter((byte) => byte > 0 && byte < 0x80)).toString().replace(/\r\n?/g, "\n"))
  if (typeof pem !== "string") throw new Error(`${file}: ${pem.reason}`)
  return pem
}

/** Reads all PEM files, so the directory needs no links from `openssl rehash`. */
const casIn = (directory: string, warn: Warn): ReadonlyArray<string> => {
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) {
    throw new Error(`--capath ${directory}: there is no such directory`)
  }
  return readdirSync(directory).filter((name) => /\.(?:pem|crt|cer|der|\d+)$/i.test(name))
    .map((name) => join(directory, name))
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() !== false)
    .flatMap((file) => certificatesIn(file, warn))
}

/** A directory of certificates may also have keys that only another user can read, so such a file is no error. */
const certificatesIn = (file: string, warn: Warn): ReadonlyArray<string> => {
  try {
    return [...pemBlocks(pemOf(file), "CERTIFICATE")]
  } catch (error) {
    warn(`--capath skips a file: ${errorMessage(error)}`)
    return []
  }
}

/** Undefined = those of the system. */
const casOf = (args: ClientArguments<BrokerOption>, warn: Warn): string | undefined => {
  const [file, directory] = [args.text("caFile"), args.text("caPath")]
  if (file === undefined && directory === undefined) return undefined
  const all = new Set([
    ...file === undefined ? [] : [pemOf(file)],
    ...directory === undefined ? [] : casIn(directory, warn),
    ...args.has("systemCa") ? systemCas() : []
  ])
  if (all.size === 0) throw new Error(`--capath ${directory}: it has no certificate in a file *.pem, *.crt or *.0`)
  return [...all].join("\n")
}

const tlsVersions: ReadonlyMap<string, SecureVersion> = new Map<string, SecureVersion>([
  ["tlsv1.1", "TLSv1.1"],
  ["tlsv1.2", "TLSv1.2"],
  ["tlsv1.3", "TLSv1.3"]
])

const tlsVersionOf = (args: ClientArguments<BrokerOption>): SecureVersion | undefined => {
  const text = args.text("tlsVersion")
  if (text === undefined) return undefined
  const version = tlsVersions.get(text.toLowerCase())
  if (version === undefined) throw new UsageError(`--tls-version ${text}: expected tlsv1.3, tlsv1.2 or tlsv1.1`)
  return version
}

const tlsOf = (args: ClientArguments<BrokerOption>, isSecure: boolean, warn: Warn): BrokerTls | undefined => {
  const [certificate, key] = [args.text("certificate"), args.text("key")]
  if ((certificate === undefined) !== (key === undefined)) throw new UsageError("--cert and --key need each other")
  const oldestVersion = tlsVersionOf(args)
  const ca = casOf(args, warn)
  if (ca === undefined && !args.has("systemCa") && !isSecure) {
    if (certificate === undefined && !args.has("insecure")) return undefined
    throw new UsageError("--cert, --key and --insecure need TLS: add --cafile FILE or --tls-use-os-certs")
  }
  const read = (file: string | undefined) => file === undefined ? undefined : pemOf(file)
  return { ca, certificate: read(certificate), key: read(key), oldestVersion, isAnyHost: args.has("insecure") }
}

export const brokerOf = (args: ClientArguments<BrokerOption>, warn: Warn, url?: BrokerUrl): BrokerAccess => {
  const port = args.integer("port", 1, 65_535) ?? url?.port
  const tls = tlsOf(args, url?.isSecure === true || port === 8883, warn)
  const path = args.text("unix")
  const broker = {
    host: path === undefined ? args.text("host") ?? url?.host ?? "localhost" : `unix:${path}`,
    port: port ?? (tls === undefined ? 1883 : 8883),
    tls: path === undefined ? tls : undefined,
    username: args.text("username") ?? url?.username,
    password: args.bytes("password") ?? url?.password
  }
  if (args.has("anonymous")) return broker
  return withOwnerLogin(broker, () => adminSockets(args.text("data"), args.text("config")))
}

const versions: ReadonlyMap<string, ProtocolVersion> = new Map<string, ProtocolVersion>([
  ["5", 5],
  ["mqttv5", 5],
  ["311", 4],
  ["mqttv311", 4],
  ["31", 3],
  ["mqttv31", 3]
])

export const versionOf = (args: ClientArguments<"version">, otherwise = "311"): ProtocolVersion => {
  const text = args.text("version") ?? otherwise
  const version = versions.get(text)
  if (version === undefined) throw new UsageError(`-V ${text}: expected 5, 311 or 31`)
  return version
}

const willOf = (args: ClientArguments<SessionName>, properties: PropertyList): ClientWill | undefined => {
  const topic = args.text("willTopic")
  if (topic === undefined) {
    if (args.has("willPayload") || args.has("willQoS") || args.has("willRetain") || properties.length > 0) {
      throw new UsageError("a will needs --will-topic")
    }
    return undefined
  }
  if (!validateTopicName(topic)) throw new UsageError(`--will-topic ${topic}: not a topic name`)
  return {
    topic,
    payload: args.bytes("willPayload") ?? Buffer.alloc(0),
    qos: args.qos("willQoS"),
    retain: args.has("willRetain"),
    properties
  }
}

const forever = 0xffff_ffff

/** -1 and ∞ are the words of mosquitto for a session that does not expire. */
const expiryOf = (args: ClientArguments<SessionName>, isPersistent: boolean): number => {
  if (args.text("expiry") === "∞") return forever
  const seconds = args.integer("expiry", -1, forever) ?? (isPersistent ? forever : 0)
  return seconds === -1 ? forever : seconds
}

/** These count unless an option says something else. */
interface SessionDefaults {
  readonly defaultVersion?: string | undefined
  readonly receiveMaximum?: number | undefined
}

export const sessionOf = (
  args: ClientArguments<SessionName>,
  properties: PacketProperties,
  { defaultVersion, receiveMaximum }: SessionDefaults = {}
): ClientSession => {
  // Any property selects MQTT 5, as in the mosquitto clients.
  const version = args.has("property") ? 5 : versionOf(args, defaultVersion)
  const [id, prefix] = [args.text("clientId"), args.text("idPrefix")]
  if (id !== undefined && prefix !== undefined) throw new UsageError("use either -i or -I")
  if (version !== 5 && args.has("password") && !args.has("username") && !args.has("url")) {
    throw new UsageError("-P needs -u, except with MQTT 5 (-V 5)")
  }
  const isPersistent = args.has("persistent")
  const expiry = expiryOf(args, isPersistent)
  if (id === undefined && (version === 5 ? expiry === forever : isPersistent)) {
    throw new UsageError("a session that stays needs a client id: add -i ID")
  }
  const has = (identifier: number) => properties.connect.some(([found]) => found === identifier)
  const own: PropertyList = [
    ...(expiry === 0 || has(Property.SessionExpiryInterval) ? [] : [[Property.SessionExpiryInterval, expiry] as const]),
    ...(receiveMaximum === undefined || has(Property.ReceiveMaximum)
      ? []
      : [[Property.ReceiveMaximum, receiveMaximum] as const])
  ]
  return {
    version,
    // MQTT 3.1 has no empty client id.
    clientId: id ?? (prefix !== undefined || version === 3 ? `${prefix ?? "emqttd-"}${processNumber}` : ""),
    cleanStart: !isPersistent,
    keepAliveSeconds: args.integer("keepAlive", 5, 65_535) ?? 60,
    will: willOf(args, properties.will),
    properties: [...own, ...properties.connect]
  }
}

const message = [
  Property.PayloadFormatIndicator,
  Property.MessageExpiryInterval,
  Property.ContentType,
  Property.ResponseTopic,
  Property.CorrelationData,
  Property.UserProperty
]

/** The properties that a client may send in each packet. */
const allowed = {
  connect: [
    Property.SessionExpiryInterval,
    Property.ReceiveMaximum,
    Property.MaximumPacketSize,
    Property.TopicAliasMaximum,
    Property.RequestResponseInformation,
    Property.RequestProblemInformation,
    Property.AuthenticationMethod,
    Property.AuthenticationData,
    Property.UserProperty
  ],
  publish: [...message, Property.TopicAlias],
  subscribe: [Property.SubscriptionIdentifier, Property.UserProperty],
  unsubscribe: [Property.UserProperty],
  disconnect: [Property.SessionExpiryInterval, Property.UserProperty],
  will: [...message, Property.WillDelayInterval]
} satisfies { readonly [packet: string]: ReadonlyArray<number> }

type PacketName = keyof typeof allowed

type PacketProperties = { readonly [packet in PacketName]: PropertyList }

const largest: { readonly [form in PropertyForm]?: number } = {
  byte: 0xff,
  uint16: 0xffff,
  uint32: 0xffff_ffff,
  variable: 268_435_455
}

const isPacketName = (name: string): name is PacketName => Object.hasOwn(allowed, name)

const entryOf = (identifier: number, name: string, values: ReadonlyArray<string>): PropertyEntry => {
  const [first = "", second = ""] = values
  const option = `-D ${name}`
  const form = formOf(identifier)
  if (form === "pair") return [identifier, [asText(option, first), asText(option, second)]]
  const most = largest[form]
  if (most === undefined) return [identifier, form === "binary" ? asBytes(option, first) : asText(option, first)]
  const value = Number(first)
  if (/^\d{1,10}$/.test(first) && value <= most) return [identifier, value]
  throw new UsageError(`-D: ${name} ${first}: expected a whole number, 0 to ${most}`)
}

/**
 * Reads `-D PACKET NAME VALUE`, which adds an MQTT 5 property to a packet. `groups`: the words after each `-D`. Throws
 * a UsageError.
 */
export const propertiesOf = (groups: ReadonlyArray<ReadonlyArray<string>>): PacketProperties => {
  const lists: { [packet in PacketName]: Array<PropertyEntry> } = {
    connect: [],
    publish: [],
    subscribe: [],
    unsubscribe: [],
    disconnect: [],
    will: []
  }
  for (const [packet = "", name = "", ...values] of groups) {
    const packetName = packet.toLowerCase()
    if (!isPacketName(packetName)) {
      throw new UsageError(`-D ${packet}: expected one of ${Object.keys(allowed).join(", ")}`)
    }
    const names = new Map(allowed[packetName].map((identifier) => [propertyNames.get(identifier) ?? "", identifier]))
    const identifier = names.get(name)
    if (identifier === undefined) {
      const near = nearest(name, names.keys())
      throw new UsageError(
        `-D: ${packetName} has no property ${name}${
          near === undefined ? `; it can have ${[...names.keys()].join(", ")}` : `; did you mean ${near}?`
        }`
      )
    }
    lists[packetName].push(entryOf(identifier, name, values))
  }
  return lists
}
