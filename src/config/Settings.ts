// All settings of a node as plain data. The files of `sections/` declare them (table.ts), and decodeSettings.ts decodes
// and checks them. All higher folders read the settings. Nobody changes them after the start. Durations are
// milliseconds and end in Millis; MQTT's own seconds end in Seconds; sizes are bytes. `Infinity` means "never".
import { Record } from "effect"
import { acme } from "./sections/acme.ts"
import { access, authentication, authenticatorTables, authScram } from "./sections/authentication.ts"
import { authorization } from "./sections/authorization.ts"
import { autoSubscribe } from "./sections/autoSubscribe.ts"
import { backup } from "./sections/backup.ts"
import { bridges } from "./sections/bridges.ts"
import { cluster } from "./sections/cluster.ts"
import { connection } from "./sections/connection.ts"
import { delayed } from "./sections/delayed.ts"
import { history } from "./sections/history.ts"
import { http, httpListeners } from "./sections/http.ts"
import { bans, limits, overload } from "./sections/limits.ts"
import { listeners } from "./sections/listener.ts"
import { log } from "./sections/log.ts"
import { messageRules } from "./sections/messageRules.ts"
import { admin, node } from "./sections/node.ts"
import { outbound } from "./sections/outbound.ts"
import { plugins, pluginSettings } from "./sections/plugins.ts"
import { queue } from "./sections/queue.ts"
import { quotas } from "./sections/quotas.ts"
import { retain } from "./sections/retain.ts"
import { rewrite } from "./sections/rewrite.ts"
import { router, shared } from "./sections/router.ts"
import { session, will } from "./sections/session.ts"
import { sinks } from "./sections/sinks.ts"
import { sparkplug } from "./sections/sparkplug.ts"
import { store } from "./sections/store.ts"
import { streams } from "./sections/streams.ts"
import { sys } from "./sections/sys.ts"
import { zones } from "./sections/zone.ts"
import type { Section } from "./table.ts"

export type {
  AccessSettings,
  AnonymousAccess,
  AuthenticationSettings,
  AuthenticatorType
} from "./sections/authentication.ts"
export type { AuthSqlSettings, BackendSettings } from "./sections/authenticatorType.ts"
export type { AuthorizationSettings, RuleSource, RuleSourceType } from "./sections/authorization.ts"
export type { ClusterSettings } from "./sections/cluster.ts"
export type { BansSettings, LimitsSettings } from "./sections/limits.ts"
export type { MessageRuleSettings } from "./sections/messageRules.ts"
export type { SinkSettings, SinkType } from "./sections/sinks.ts"
export type { PluginPolicy, PluginSettings, PluginsSettings } from "./sections/plugins.ts"
export type { BridgeSettings, BridgeTopic } from "./sections/bridges.ts"
export type { ConnectionSettings } from "./sections/connection.ts"
export type { HttpListenerSettings, HttpSettings, NamedHttpListener } from "./sections/http.ts"
export type { ListenerSettings, ListenerType } from "./sections/listener.ts"
export type { LogFormat, LogLevel, LogSettings } from "./sections/log.ts"
export type { RetainSettings } from "./sections/retain.ts"
export type { SharedStrategy } from "./sections/router.ts"
export type { StoreSettings } from "./sections/store.ts"
export type { StreamSettings } from "./sections/streams.ts"
export type { SysSettings } from "./sections/sys.ts"
export { defaultListener, defaultWebSocketListener } from "./sections/listener.ts"
export { logFormats, logLevels } from "./sections/log.ts"

const { auth_certificate, auth_http, auth_jwt, auth_users, ...otherAuthenticators } = authenticatorTables

/** The tables of the file, in the order of `emqttd config dump`. */
const declared = {
  node,
  admin,
  http,
  http_listeners: httpListeners,
  log,
  history,
  listeners,
  acme,
  zones,
  streams,
  message_rules: messageRules,
  sinks,
  plugins,
  plugin_settings: pluginSettings,
  bridges,
  outbound,
  access,
  overload,
  authentication,
  auth_jwt,
  auth_http,
  auth_certificate,
  auth_users,
  auth_scram: authScram,
  ...otherAuthenticators,
  authorization,
  limits,
  quotas,
  bans,
  connection,
  session,
  queue,
  shared,
  router,
  retain,
  will,
  delayed,
  rewrite,
  auto_subscribe: autoSubscribe,
  sparkplug,
  store,
  backup,
  cluster,
  sys
}

export type Settings = { readonly [Name in keyof typeof declared]: typeof declared[Name]["defaults"] }

export const sections: { readonly [Name in keyof Settings]: Section } = declared

/** Makes settings from a value for each table. Each value must have the type of its table. */
export const settingsBy = (valueOf: (section: Section, name: keyof Settings) => unknown) =>
  Record.map(sections, valueOf) as Settings

export const defaultSettings = settingsBy(({ defaults }) => defaults)
