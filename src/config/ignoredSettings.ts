// Finds the settings that ask for a protection which the rest of their table leaves off, such as client certificates on
// a listener without TLS. Each is an error. An upgrade step shows the same choices for stored ones. Pure.
import { Record } from "effect"
import { isDeepStrictEqual } from "node:util"
import { unixPath } from "../base/platform/hostPort.ts"
import { allAuthenticators } from "./anonymousAccess.ts"
import { declarationsOf } from "./Catalog.ts"
import { enabledHttpListeners, httpTable, usesHttps } from "./httpListeners.ts"
import { isTlsType, isWebSocketType } from "./listenerTypes.ts"
import { authenticatorDeclarations } from "./sections/authentication.ts"
import { isClustered } from "./sections/cluster.ts"
import { coreSections, type ListenerSettings, type Settings } from "./Settings.ts"
import type { CrossError, IgnoredSettings } from "./SettingsDeclaration.ts"
import type { Fields } from "./table.ts"

/** Returns nothing if all these settings of the table have their defaults. */
export const ignoredIn = <Values extends object>(
  { fields, table, values }: { readonly table: string; readonly fields: Fields; readonly values: Values },
  names: ReadonlyArray<keyof Values & string>,
  cause: Pick<IgnoredSettings, "because" | "remedy">
): ReadonlyArray<IgnoredSettings> => {
  const keys = changedKeysOf(fields, values, names)
  return keys.length === 0 ? [] : [{ table, keys, ...cause }]
}

const changedKeysOf = (
  fields: Fields,
  values: object,
  names: ReadonlyArray<string> = Object.keys(fields)
): ReadonlyArray<string> =>
  names.flatMap((name) => {
    const setting = fields[name]
    return setting === undefined || isSame(Reflect.get(values, name), setting.default) ? [] : [setting.key]
  })

const isSame = (one: unknown, other: unknown): boolean =>
  Array.isArray(one) && Array.isArray(other) ? isDeepStrictEqual(new Set(one), new Set(other)) : one === other

const ofTls = [
  "clientCertificate",
  "certificate",
  "key",
  "sniCertificates",
  "ca",
  "crl",
  "tlsVersions",
  "ciphers"
] as const

const ofListener = (values: ListenerSettings): ReadonlyArray<IgnoredSettings> => {
  const { address, clientCertificate, name, type } = values
  const listener = { table: `listeners.${name}`, fields: coreSections.listeners.fields, values }
  return [
    ...isTlsType(type) ? [] : ignoredIn(listener, ofTls, {
      because: `the type is "${type}", which neither encrypts nor checks client certificates`,
      remedy: { key: "type", value: type === "ws" ? "wss" : "tls", effect: "admits only clients with TLS" }
    }),
    ...isWebSocketType(type) ? [] : ignoredIn(listener, ["wsAllowedOrigins", "trustForwardedFor"], {
      because: `the type is "${type}", which has no HTTP headers`,
      remedy: { key: "type", value: type === "tls" ? "wss" : "ws", effect: "admits only clients with WebSocket" }
    }),
    ...!isTlsType(type) || clientCertificate !== "off" ? [] : ignoredIn(listener, ["crl"], {
      because: "the listener asks for no client certificates",
      remedy: { key: "client_certificate", value: "required", effect: "admits only clients with a valid certificate" }
    }),
    ...unixPath(address) !== undefined ? [] : ignoredIn(listener, ["unixMode"], {
      because: "the address is no Unix socket, so every user can connect"
    })
  ]
}

const ofHttp = (settings: Settings): ReadonlyArray<IgnoredSettings> =>
  enabledHttpListeners(settings).filter((one) => !usesHttps(one)).flatMap((values) =>
    ignoredIn({ table: httpTable(values), fields: coreSections.http.fields, values }, ["tlsVersions", "ciphers"], {
      because: "the listener has no certificate, so it serves plain HTTP"
    })
  )

const ofCluster = ({ cluster: values }: Settings): ReadonlyArray<IgnoredSettings> =>
  values.tls || !isClustered(values)
    ? []
    : ignoredIn({ table: "cluster", fields: coreSections.cluster.fields, values }, ["certificate", "key", "ca"], {
      because: "the links between the nodes use no TLS",
      remedy: { key: "tls", value: true, effect: "links only to nodes with TLS" }
    })

const ofStore = ({ store: values }: Settings): ReadonlyArray<IgnoredSettings> =>
  values.engine !== "postgres"
    ? []
    : ignoredIn({ table: "store", fields: coreSections.store.fields, values }, ["maxBytes"], {
      because: "the broker cannot see the disk of PostgreSQL"
    })

export const ignoredSettings = (settings: Settings): ReadonlyArray<IgnoredSettings> => [
  ...settings.listeners.filter(({ enabled }) => enabled).flatMap(ofListener),
  ...ofHttp(settings),
  ...ofCluster(settings),
  ...ofStore(settings),
  ...declarationsOf(settings).flatMap(({ ignored }) => ignored?.(settings) ?? [])
]

export const remedyLine = (table: string, { key, value }: NonNullable<IgnoredSettings["remedy"]>): string =>
  `${table}.${key} = ${JSON.stringify(value)}`

export const ignoredErrors = (settings: Settings): ReadonlyArray<CrossError> =>
  ignoredSettings(settings).map(({ because, keys, remedy, table }) => ({
    // With an invalid type, the listener would look like a plain one.
    paths: [...keys, ...remedy === undefined ? [] : [remedy.key]].map((key) => [...table.split("."), key]),
    message: `has no effect, because ${because}. ${
      remedy === undefined ? "Remove" : `Set ${remedyLine(table, remedy)}, or remove`
    } ${keys.join(", ")}`
  }))

/** These are no errors, because an operator tests the table of a back end before a list names it. */
export const unusedAuthenticators = (settings: Settings): ReadonlyArray<string> =>
  Record.toEntries(authenticatorDeclarations).flatMap(([type, { checks, fields, hasRules }]) => {
    const table = `auth_${type}` as const
    const isLink = allAuthenticators(settings).includes(type)
    if (checks !== undefined || settings.authorization.sources.some((source) => source.type === type)) return []
    const keys = changedKeysOf(fields, settings[table])
    if (!isLink) {
      return keys.length === 0 ? [] : `[${table}] checks nobody, because authentication.links lacks "${type}"`
    }
    const ofRules = keys.find((key) => hasRules === true && /^acl_(?:req|query|cmd)$/.test(key))
    return ofRules === undefined
      ? []
      : `${table}.${ofRules} denies nothing, because authorization.sources lacks "${type}"`
  })
