// All settings of a node as plain data. Each table of the file has its own file in `sections/`, and SettingsSchema.ts
// decodes and checks them. All higher folders read the settings. Nobody changes them after the start. Durations are
// milliseconds and end in Millis; MQTT's own seconds end in Seconds; sizes are bytes. `Infinity` means "never".
// Invariant: each key has its default next to its type and nowhere else.
import { accessDefaults, type AccessSettings } from "./sections/access.ts"
import { adminDefaults, type AdminSettings } from "./sections/admin.ts"
import { authCertificateDefaults, type AuthCertificateSettings } from "./sections/authCertificate.ts"
import { authHttpDefaults, type AuthHttpSettings } from "./sections/authHttp.ts"
import { authJwtDefaults, type AuthJwtSettings } from "./sections/authJwt.ts"
import {
  authScramDefaults,
  type AuthScramSettings,
  authUsersDefaults,
  type AuthUsersSettings
} from "./sections/authUsers.ts"
import {
  authClientIdFileDefaults,
  type AuthClientIdFileSettings,
  authDynamicSecurityDefaults,
  type AuthDynamicSecuritySettings,
  authPasswordFileDefaults,
  type AuthPasswordFileSettings
} from "./sections/authFiles.ts"
import { authLdapDefaults, type AuthLdapSettings } from "./sections/authLdap.ts"
import { databaseDefaults, type DatabaseSettings } from "./sections/databases.ts"
import { authenticationDefaults, type AuthenticationSettings } from "./sections/authentication.ts"
import { authorizationDefaults, type AuthorizationSettings } from "./sections/authorization.ts"
import { clusterDefaults, type ClusterSettings } from "./sections/cluster.ts"
import type { MessageRuleSettings } from "./sections/messageRules.ts"
import { pluginsDefaults, type PluginSettings, type PluginsSettings } from "./sections/plugins.ts"
import type { SinkSettings } from "./sections/sinks.ts"
import type { BridgeSettings } from "./sections/bridges.ts"
import { bansDefaults, type BansSettings } from "./sections/bans.ts"
import { connectionDefaults, type ConnectionSettings } from "./sections/connection.ts"
import { defaultListener, defaultWebSocketListener, type ListenerSettings } from "./sections/listener.ts"
import { historyDefaults, type HistorySettings } from "./sections/history.ts"
import { httpDefaults, type HttpSettings, type NamedHttpListener } from "./sections/http.ts"
import { limitsDefaults, type LimitsSettings } from "./sections/limits.ts"
import { logDefaults, type LogSettings } from "./sections/log.ts"
import { nodeDefaults, type NodeSettings } from "./sections/node.ts"
import { overloadDefaults, type OverloadSettings } from "./sections/overload.ts"
import { queueDefaults, type QueueSettings } from "./sections/queue.ts"
import { retainDefaults, type RetainSettings } from "./sections/retain.ts"
import { routerDefaults, type RouterSettings } from "./sections/router.ts"
import { sessionDefaults, type SessionSettings } from "./sections/session.ts"
import { sharedDefaults, type SharedSettings } from "./sections/shared.ts"
import { storeDefaults, type StoreSettings } from "./sections/store.ts"
import { sysDefaults, type SysSettings } from "./sections/sys.ts"
import { willDefaults, type WillSettings } from "./sections/will.ts"
import type { ZoneSettings } from "./sections/zone.ts"

export type { AccessSettings, AnonymousAccess } from "./sections/access.ts"
export type { AdminSettings } from "./sections/admin.ts"
export type { AuthCertificateSettings } from "./sections/authCertificate.ts"
export type { AuthHttpSettings } from "./sections/authHttp.ts"
export type { AuthJwtSettings } from "./sections/authJwt.ts"
export type { AuthScramSettings, AuthUsersSettings } from "./sections/authUsers.ts"
export type { AuthClientIdFileSettings, AuthPasswordFileSettings } from "./sections/authFiles.ts"
export type { AuthLdapSettings } from "./sections/authLdap.ts"
export type { AuthRedisSettings } from "./sections/authRedis.ts"
export type { AuthSqlSettings } from "./sections/authSql.ts"
export type { DatabaseSettings, DatabaseType } from "./sections/databases.ts"
export type { AuthenticationSettings, AuthenticatorType } from "./sections/authentication.ts"
export type { AuthorizationSettings, RuleSource, RuleSourceType } from "./sections/authorization.ts"
export type { ClusterSettings } from "./sections/cluster.ts"
export type { BansSettings } from "./sections/bans.ts"
export type { MessageRuleSettings } from "./sections/messageRules.ts"
export type { SinkSettings, SinkType } from "./sections/sinks.ts"
export type { PluginPolicy, PluginSettings, PluginsSettings } from "./sections/plugins.ts"
export type { BridgeSettings, BridgeTopic } from "./sections/bridges.ts"
export type { BackendSettings } from "./sections/backend.ts"
export type { ConnectionSettings } from "./sections/connection.ts"
export type { HistorySettings } from "./sections/history.ts"
export type { HttpListenerSettings, HttpSettings, NamedHttpListener } from "./sections/http.ts"
export type { LimitsSettings } from "./sections/limits.ts"
export type { ListenerSettings, ListenerType } from "./sections/listener.ts"
export type { LogFormat, LogLevel, LogSettings } from "./sections/log.ts"
export type { NodeSettings } from "./sections/node.ts"
export type { OverloadSettings } from "./sections/overload.ts"
export type { QueueSettings, WhenQueueFull } from "./sections/queue.ts"
export type { RetainSettings } from "./sections/retain.ts"
export type { RouterSettings } from "./sections/router.ts"
export type { SessionSettings } from "./sections/session.ts"
export type { SharedSettings, SharedStrategy } from "./sections/shared.ts"
export type { Durability, StoreEngine, StoreSettings } from "./sections/store.ts"
export type { SysSettings } from "./sections/sys.ts"
export type { WillSettings } from "./sections/will.ts"
export type { ZoneSettings } from "./sections/zone.ts"
export { defaultListener, defaultWebSocketListener } from "./sections/listener.ts"
export { logFormats, logLevels } from "./sections/log.ts"

export interface Settings extends DatabaseSettings {
  readonly node: NodeSettings
  readonly admin: AdminSettings
  readonly http: HttpSettings
  readonly http_listeners: ReadonlyArray<NamedHttpListener>
  readonly log: LogSettings
  readonly history: HistorySettings
  readonly listeners: ReadonlyArray<ListenerSettings>
  readonly zones: ReadonlyArray<ZoneSettings>
  readonly bridges: ReadonlyArray<BridgeSettings>
  readonly message_rules: ReadonlyArray<MessageRuleSettings>
  readonly sinks: ReadonlyArray<SinkSettings>
  readonly plugins: PluginsSettings
  readonly plugin_settings: ReadonlyArray<PluginSettings>
  readonly access: AccessSettings
  readonly overload: OverloadSettings
  readonly authentication: AuthenticationSettings
  readonly auth_jwt: AuthJwtSettings
  readonly auth_http: AuthHttpSettings
  readonly auth_certificate: AuthCertificateSettings
  readonly auth_users: AuthUsersSettings
  readonly auth_scram: AuthScramSettings
  readonly auth_client_id_file: AuthClientIdFileSettings
  readonly auth_password_file: AuthPasswordFileSettings
  readonly auth_dynamic_security: AuthDynamicSecuritySettings
  readonly auth_ldap: AuthLdapSettings
  readonly authorization: AuthorizationSettings
  readonly limits: LimitsSettings
  readonly bans: BansSettings
  readonly connection: ConnectionSettings
  readonly session: SessionSettings
  readonly queue: QueueSettings
  readonly shared: SharedSettings
  readonly router: RouterSettings
  readonly retain: RetainSettings
  readonly will: WillSettings
  readonly store: StoreSettings
  readonly cluster: ClusterSettings
  readonly sys: SysSettings
}

export const defaultSettings: Settings = {
  node: nodeDefaults,
  admin: adminDefaults,
  http: httpDefaults,
  http_listeners: [],
  log: logDefaults,
  history: historyDefaults,
  listeners: [defaultListener, defaultWebSocketListener],
  zones: [],
  bridges: [],
  message_rules: [],
  sinks: [],
  plugins: pluginsDefaults,
  plugin_settings: [],
  access: accessDefaults,
  overload: overloadDefaults,
  authentication: authenticationDefaults,
  auth_jwt: authJwtDefaults,
  auth_http: authHttpDefaults,
  auth_certificate: authCertificateDefaults,
  auth_users: authUsersDefaults,
  auth_scram: authScramDefaults,
  auth_client_id_file: authClientIdFileDefaults,
  auth_password_file: authPasswordFileDefaults,
  auth_dynamic_security: authDynamicSecurityDefaults,
  ...databaseDefaults,
  auth_ldap: authLdapDefaults,
  authorization: authorizationDefaults,
  limits: limitsDefaults,
  bans: bansDefaults,
  connection: connectionDefaults,
  session: sessionDefaults,
  queue: queueDefaults,
  shared: sharedDefaults,
  router: routerDefaults,
  retain: retainDefaults,
  will: willDefaults,
  store: storeDefaults,
  cluster: clusterDefaults,
  sys: sysDefaults
}
