// The schema between a tree of settings and `Settings`. A tree has tables with snake_case keys, from TOML, YAML, the
// environment or flags. Decoding adds the defaults and finds all faults. Encoding returns the tree, for
// `emqttd config dump`.
import { Effect, Schema, SchemaTransformation } from "effect"
import { access } from "./sections/access.ts"
import { admin } from "./sections/admin.ts"
import { authCertificate } from "./sections/authCertificate.ts"
import { authHttp } from "./sections/authHttp.ts"
import { authJwt } from "./sections/authJwt.ts"
import { authScram, authUsers } from "./sections/authUsers.ts"
import { authClientIdFile, authDynamicSecurity, authPasswordFile } from "./sections/authFiles.ts"
import { authLdap } from "./sections/authLdap.ts"
import { databaseKeys, databaseTables } from "./sections/databases.ts"
import { authentication } from "./sections/authentication.ts"
import { authorization } from "./sections/authorization.ts"
import { bridge, bridgeDefaults, bridgeTopic } from "./sections/bridges.ts"
import { messageRule, messageRuleDefaults } from "./sections/messageRules.ts"
import { sink, sinkDefaults } from "./sections/sinks.ts"
import { cluster } from "./sections/cluster.ts"
import { bans } from "./sections/bans.ts"
import { connection } from "./sections/connection.ts"
import { history } from "./sections/history.ts"
import { http, httpListener, httpListenerDefaults, type NamedHttpListener } from "./sections/http.ts"
import { limits } from "./sections/limits.ts"
import { log } from "./sections/log.ts"
import { node } from "./sections/node.ts"
import { overload } from "./sections/overload.ts"
import { plugins, pluginSettings, pluginSettingsKeys } from "./sections/plugins.ts"
import { queue } from "./sections/queue.ts"
import { retain } from "./sections/retain.ts"
import { router } from "./sections/router.ts"
import { session } from "./sections/session.ts"
import { shared } from "./sections/shared.ts"
import { store } from "./sections/store.ts"
import { sys } from "./sections/sys.ts"
import { will } from "./sections/will.ts"
import { type ZoneSettings, zoneTables } from "./sections/zone.ts"
import { defaultListener, listener, type ListenerSettings } from "./sections/listener.ts"
import {
  type BridgeSettings,
  defaultSettings,
  type MessageRuleSettings,
  type PluginSettings,
  type Settings,
  type SinkSettings
} from "./Settings.ts"
import { keysOf, optionalTable, partialTable, table } from "./table.ts"

/**
 * The keys of each table; `listeners.*` stands for every listener. Used for "did you mean" and for the test of the
 * manual.
 */
export const knownKeys: ReadonlyMap<string, ReadonlyArray<string>> = new Map([
  ["node", keysOf(node)],
  ["admin", keysOf(admin)],
  ["log", keysOf(log)],
  ["history", keysOf(history)],
  ["listeners.*", keysOf(listener)],
  ["bridges.*", keysOf(bridge)],
  ["bridges.*.topics", keysOf(bridgeTopic)],
  ["message_rules.*", keysOf(messageRule)],
  ["sinks.*", keysOf(sink)],
  ["plugins", keysOf(plugins)],
  ["plugin_settings.*", pluginSettingsKeys],
  ["access", keysOf(access)],
  ["overload", keysOf(overload)],
  ["authentication", keysOf(authentication)],
  ["auth_jwt", keysOf(authJwt)],
  ["auth_http", keysOf(authHttp)],
  ["auth_certificate", keysOf(authCertificate)],
  ["auth_users", keysOf(authUsers)],
  ["auth_scram", keysOf(authScram)],
  ["auth_client_id_file", keysOf(authClientIdFile)],
  ["auth_password_file", keysOf(authPasswordFile)],
  ["auth_dynamic_security", keysOf(authDynamicSecurity)],
  ...databaseKeys,
  ["auth_ldap", keysOf(authLdap)],
  ["authorization", keysOf(authorization)],
  ["limits", keysOf(limits)],
  ["bans", keysOf(bans)],
  ["connection", keysOf(connection)],
  ["session", keysOf(session)],
  ["queue", keysOf(queue)],
  ["shared", keysOf(shared)],
  ["router", keysOf(router)],
  ["retain", keysOf(retain)],
  ["will", keysOf(will)],
  ["store", keysOf(store)],
  ["cluster", keysOf(cluster)],
  ["sys", keysOf(sys)],
  ["http", keysOf(http)],
  ["http_listeners.*", keysOf(httpListener)]
])

/** Tables whose names the operator chooses. In `Settings` they are a list. */
const named = <A>(one: Schema.Codec<A, unknown>): Schema.Codec<ReadonlyArray<A & { readonly name: string }>, unknown> =>
  Schema.Record(Schema.String, one).pipe(Schema.decodeTo(
    Schema.declare((value): value is ReadonlyArray<A & { readonly name: string }> => Array.isArray(value)),
    SchemaTransformation.transform({
      decode: (tree): ReadonlyArray<A & { readonly name: string }> =>
        Object.entries(tree).map(([name, settings]) => ({ name, ...settings })),
      encode: (list: ReadonlyArray<A & { readonly name: string }>) =>
        Object.fromEntries(list.map(({ name, ...settings }) => [name, settings as A])) // The type A has no field `name`.
    })
  ))

// The defaults of type and port depend on the listener's name (listenerDefaults.ts).
const { name: _, port: __, type: ___, ...listenerDefaults } = defaultListener
const listeners: Schema.Codec<ReadonlyArray<ListenerSettings>, unknown> = named(table(listener, listenerDefaults))

const httpListeners: Schema.Codec<ReadonlyArray<NamedHttpListener>, unknown> = named(
  table(httpListener, httpListenerDefaults)
)

const messageRules: Schema.Codec<ReadonlyArray<MessageRuleSettings>, unknown> = named(
  table(messageRule, messageRuleDefaults)
)
const sinks: Schema.Codec<ReadonlyArray<SinkSettings>, unknown> = named(table(sink, sinkDefaults))
const settingsOfPlugins: Schema.Codec<ReadonlyArray<PluginSettings>, unknown> = named(pluginSettings)

const bridges: Schema.Codec<ReadonlyArray<BridgeSettings>, unknown> = named(
  table(bridge, { addresses: [], ...bridgeDefaults })
)

const zoneTable = <A extends object>(codec: Schema.Codec<A, unknown>, none: A) =>
  codec.pipe(Schema.withDecodingDefaultType(Effect.succeed(none)))

const zones: Schema.Codec<ReadonlyArray<ZoneSettings>, unknown> = named(Schema.Struct({
  limits: zoneTable<ZoneSettings["limits"]>(partialTable(zoneTables.limits), {}),
  connection: zoneTable<ZoneSettings["connection"]>(partialTable(zoneTables.connection), {}),
  session: zoneTable<ZoneSettings["session"]>(partialTable(zoneTables.session), {}),
  queue: zoneTable<ZoneSettings["queue"]>(partialTable(zoneTables.queue), {})
}))

const tables = Schema.Struct({
  node: optionalTable(node, defaultSettings.node),
  admin: optionalTable(admin, defaultSettings.admin),
  http: optionalTable(http, defaultSettings.http),
  http_listeners: httpListeners.pipe(Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.http_listeners))),
  log: optionalTable(log, defaultSettings.log),
  history: optionalTable(history, defaultSettings.history),
  listeners,
  zones: zones.pipe(Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.zones))),
  message_rules: messageRules.pipe(
    Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.message_rules))
  ),
  sinks: sinks.pipe(Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.sinks))),
  plugins: optionalTable(plugins, defaultSettings.plugins),
  plugin_settings: settingsOfPlugins.pipe(
    Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.plugin_settings))
  ),
  bridges: bridges.pipe(Schema.withDecodingDefaultType(Effect.succeed(defaultSettings.bridges))),
  access: optionalTable(access, defaultSettings.access),
  overload: optionalTable(overload, defaultSettings.overload),
  authentication: optionalTable(authentication, defaultSettings.authentication),
  auth_jwt: optionalTable(authJwt, defaultSettings.auth_jwt),
  auth_http: optionalTable(authHttp, defaultSettings.auth_http),
  auth_certificate: optionalTable(authCertificate, defaultSettings.auth_certificate),
  auth_users: optionalTable(authUsers, defaultSettings.auth_users),
  auth_scram: optionalTable(authScram, defaultSettings.auth_scram),
  auth_client_id_file: optionalTable(authClientIdFile, defaultSettings.auth_client_id_file),
  auth_password_file: optionalTable(authPasswordFile, defaultSettings.auth_password_file),
  auth_dynamic_security: optionalTable(authDynamicSecurity, defaultSettings.auth_dynamic_security),
  ...databaseTables,
  auth_ldap: optionalTable(authLdap, defaultSettings.auth_ldap),
  authorization: optionalTable(authorization, defaultSettings.authorization),
  limits: optionalTable(limits, defaultSettings.limits),
  bans: optionalTable(bans, defaultSettings.bans),
  connection: optionalTable(connection, defaultSettings.connection),
  session: optionalTable(session, defaultSettings.session),
  queue: optionalTable(queue, defaultSettings.queue),
  shared: optionalTable(shared, defaultSettings.shared),
  router: optionalTable(router, defaultSettings.router),
  retain: optionalTable(retain, defaultSettings.retain),
  will: optionalTable(will, defaultSettings.will),
  store: optionalTable(store, defaultSettings.store),
  cluster: optionalTable(cluster, defaultSettings.cluster),
  sys: optionalTable(sys, defaultSettings.sys)
})

export const SettingsSchema: Schema.Codec<Settings, unknown> = tables

/** The schema of each table, by its name. */
export const tableSchemas: { readonly [Name in keyof Settings]: Schema.Codec<unknown, unknown> } = tables.fields
