// All settings of a node as plain data. The files of `sections/` declare them (table.ts), and decodeSettings.ts decodes
// and checks them. All higher folders read the settings. Nobody changes them after the start. Durations are
// milliseconds and end in Millis; MQTT's own seconds end in Seconds; sizes are bytes. `Infinity` means "never".
import { Record } from "effect"
import { jwtIssuers } from "./sections/authenticators/jwt.ts"
import { acme } from "./sections/acme.ts"
import { access, authentication, authenticatorTables, authScram } from "./sections/authentication.ts"
import { authorization } from "./sections/authorization.ts"
import { autoSubscribe } from "./sections/autoSubscribe.ts"
import { backup } from "../features/backups/settings/backup.ts"
import { bridges } from "../features/bridges/settings/bridges.ts"
import { alerts, channels } from "../features/alerts/settings/channels.ts"
import { cluster } from "./sections/cluster.ts"
import { connection } from "./sections/connection.ts"
import { resourceTables } from "./sections/declarations.ts"
import { history } from "./sections/history.ts"
import { homeAssistant } from "../features/homeAssistant/homeAssistant.ts"
import { http, httpListeners } from "./sections/http.ts"
import { kafkaSources } from "../features/kafka/settings/kafkaSources.ts"
import { limits, overload } from "./sections/limits.ts"
import { listeners } from "./sections/listener.ts"
import { log } from "./sections/log.ts"
import { messageRules } from "../features/messageRules/settings/messageRules.ts"
import { admin, node } from "./sections/node.ts"
import { outbound } from "./sections/outbound.ts"
import { plugins, pluginSettings } from "../features/plugins/settings/plugins.ts"
import { queue } from "./sections/queue.ts"
import { quotas, tenantQuotas } from "./sections/quotas.ts"
import { retain } from "./sections/retain.ts"
import { rewrite } from "./sections/rewrite.ts"
import { router, shared } from "./sections/router.ts"
import { session, will } from "./sections/session.ts"
import { sinks } from "../features/messageRules/settings/sinks.ts"
import { sparkplug } from "./sections/sparkplug.ts"
import { sso } from "../features/sso/settings/sso.ts"
import { store } from "./sections/store.ts"
import { streams } from "./sections/streams.ts"
import { sys } from "./sections/sys.ts"
import { watches } from "../features/devices/settings/watches.ts"
import { zones } from "./sections/zone.ts"
import { type Category, inCategory, type Section } from "./table.ts"

export type {
  AccessSettings,
  AnonymousAccess,
  AuthenticationSettings,
  AuthenticatorType
} from "./sections/authentication.ts"
export type { AuthSqlSettings, BackendSettings } from "./sections/authenticatorType.ts"
export type { AuthorizationSettings, RuleSource, RuleSourceType } from "./sections/authorization.ts"
export type { AlertsSettings, ChannelSettings, ChannelType } from "../features/alerts/settings/channels.ts"
export type { ClusterSettings } from "./sections/cluster.ts"
export type { LimitsSettings } from "./sections/limits.ts"
export type { MessageRuleSettings } from "../features/messageRules/settings/messageRules.ts"
export type { SinkSettings, SinkType } from "../features/messageRules/settings/sinks.ts"
export type { PluginPolicy, PluginSettings, PluginsSettings } from "../features/plugins/settings/plugins.ts"
export type { BridgeSettings, BridgeTopic } from "../features/bridges/settings/bridges.ts"
export type { ConnectionSettings } from "./sections/connection.ts"
export type { HttpListenerSettings, HttpSettings, NamedHttpListener } from "./sections/http.ts"
export type { ListenerSettings } from "./sections/listener.ts"
export type { LogFormat, LogLevel, LogSettings } from "./sections/log.ts"
export type { RetainSettings } from "./sections/retain.ts"
export type { SharedStrategy } from "./sections/router.ts"
export type { StoreSettings } from "./sections/store.ts"
export type { StreamSettings } from "./sections/streams.ts"
export type { SysSettings } from "./sections/sys.ts"
export { defaultListener, defaultWebSocketListener } from "./sections/listener.ts"
export { logFormats, logLevels } from "./sections/log.ts"

const { auth_certificate, auth_http, auth_jwt, auth_users, ...otherAuthenticators } = authenticatorTables
const { bans, delayed, ...otherResources } = resourceTables

/** The tables of the file, in the order of `emqttd config dump`. */
const declared = {
  node: inCategory("Operation", node),
  admin: inCategory("Operation", admin),
  http: inCategory("Network", http),
  http_listeners: inCategory("Network", httpListeners),
  log: inCategory("Operation", log),
  history: inCategory("Operation", history),
  listeners: inCategory("Network", listeners),
  acme: inCategory("Network", acme),
  zones: inCategory("Clients and sessions", zones),
  streams: inCategory("Data flow", streams),
  message_rules: inCategory("Data flow", messageRules),
  sinks: inCategory("Data flow", sinks),
  plugins: inCategory("Data flow", plugins),
  plugin_settings: inCategory("Data flow", pluginSettings),
  bridges: inCategory("Data flow", bridges),
  kafka_sources: inCategory("Data flow", kafkaSources),
  outbound: inCategory("Network", outbound),
  access: inCategory("Access rules", access),
  overload: inCategory("Limits", overload),
  authentication: inCategory("Authentication", authentication),
  auth_jwt,
  jwt_issuers: inCategory("Authentication", jwtIssuers),
  auth_http,
  auth_certificate,
  auth_users,
  auth_scram: inCategory("Authentication", authScram),
  ...otherAuthenticators,
  sso: inCategory("Authentication", sso),
  authorization: inCategory("Access rules", authorization),
  limits: inCategory("Limits", limits),
  quotas: inCategory("Limits", quotas),
  tenant_quotas: inCategory("Limits", tenantQuotas),
  bans,
  connection: inCategory("Clients and sessions", connection),
  session: inCategory("Clients and sessions", session),
  queue: inCategory("Messages", queue),
  shared: inCategory("Messages", shared),
  router: inCategory("Messages", router),
  retain: inCategory("Messages", retain),
  will: inCategory("Clients and sessions", will),
  delayed,
  rewrite: inCategory("Messages", rewrite),
  auto_subscribe: inCategory("Clients and sessions", autoSubscribe),
  sparkplug: inCategory("Messages", sparkplug),
  ...otherResources,
  store: inCategory("Operation", store),
  backup: inCategory("Operation", backup),
  alerts: inCategory("Operation", alerts),
  channels: inCategory("Operation", channels),
  watches: inCategory("Operation", watches),
  home_assistant: inCategory("Operation", homeAssistant),
  cluster: inCategory("Operation", cluster),
  sys: inCategory("Operation", sys)
}

export type Settings = { readonly [Name in keyof typeof declared]: typeof declared[Name]["defaults"] }
export type BansSettings = Settings["bans"]
export type DelayedSettings = Settings["delayed"]

export const sections: { readonly [Name in keyof Settings]: Section & { readonly category: Category } } = declared

/** Makes settings from a value for each table. Each value must have the type of its table. */
export const settingsBy = (valueOf: (section: Section, name: keyof Settings) => unknown) =>
  Record.map(sections, valueOf) as Settings

export const defaultSettings = settingsBy(({ defaults }) => defaults)
