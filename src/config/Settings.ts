// All settings of a node as plain data. The files of `sections/` declare them (table.ts), and decodeSettings.ts decodes
// and checks them. All higher folders read the settings. Nobody changes them after the start. Durations are
// milliseconds and end in Millis; MQTT's own seconds end in Seconds; sizes are bytes. `Infinity` means "never".
import { Record } from "effect"
import { acme } from "./sections/acme.ts"
import { access, authentication, authenticatorTables, authScram } from "./sections/authentication.ts"
import { jwtIssuers } from "./sections/authenticators/jwt.ts"
import { authorization } from "./sections/authorization.ts"
import { autoSubscribe } from "./sections/autoSubscribe.ts"
import { bans } from "./sections/bans.ts"
import { cluster } from "./sections/cluster.ts"
import { connection } from "./sections/connection.ts"
import { delayed } from "./sections/delayed.ts"
import { history } from "./sections/history.ts"
import { http, httpListeners } from "./sections/http.ts"
import { limits, overload } from "./sections/limits.ts"
import { listeners } from "./sections/listener.ts"
import { log } from "./sections/log.ts"
import { admin, node } from "./sections/node.ts"
import { outbound } from "./sections/outbound.ts"
import { queue } from "./sections/queue.ts"
import { quotas, tenantQuotas } from "./sections/quotas.ts"
import { retain } from "./sections/retain.ts"
import { rewrite } from "./sections/rewrite.ts"
import { router, shared } from "./sections/router.ts"
import { session, will } from "./sections/session.ts"
import { sparkplug } from "./sections/sparkplug.ts"
import { store } from "./sections/store.ts"
import { streams } from "./sections/streams.ts"
import { sys } from "./sections/sys.ts"
import { tenants } from "./sections/tenants.ts"
import { zones } from "./sections/zone.ts"
import { inCategory } from "./table.ts"

export type {
  AccessSettings,
  AnonymousAccess,
  AuthenticationSettings,
  AuthenticatorType
} from "./sections/authentication.ts"
export type { AuthSqlSettings, BackendSettings } from "./sections/authenticatorType.ts"
export type { AuthorizationSettings, RuleSource, RuleSourceType } from "./sections/authorization.ts"
export type { ClusterSettings } from "./sections/cluster.ts"
export type { LimitsSettings } from "./sections/limits.ts"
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

/** The tables of the core, in the order of `emqttd config dump`. */
export const coreSections = {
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
  authorization: inCategory("Access rules", authorization),
  limits: inCategory("Limits", limits),
  quotas: inCategory("Limits", quotas),
  tenant_quotas: inCategory("Limits", tenantQuotas),
  bans: inCategory("Access rules", bans),
  connection: inCategory("Clients and sessions", connection),
  session: inCategory("Clients and sessions", session),
  queue: inCategory("Messages", queue),
  shared: inCategory("Messages", shared),
  router: inCategory("Messages", router),
  retain: inCategory("Messages", retain),
  will: inCategory("Clients and sessions", will),
  delayed: inCategory("Messages", delayed),
  rewrite: inCategory("Messages", rewrite),
  auto_subscribe: inCategory("Clients and sessions", autoSubscribe),
  sparkplug: inCategory("Messages", sparkplug),
  tenants: inCategory("Authentication", tenants),
  store: inCategory("Operation", store),
  cluster: inCategory("Operation", cluster),
  sys: inCategory("Operation", sys)
}

export type CoreSettings = { readonly [Name in keyof typeof coreSections]: typeof coreSections[Name]["defaults"] }

/** A feature adds its tables by module augmentation, beside its `SettingsDeclaration`. */
export interface Settings extends CoreSettings {}

export type TableName = keyof Settings & string
export type BansSettings = Settings["bans"]
export type DelayedSettings = Settings["delayed"]

export const coreDefaults = Record.map(coreSections, ({ defaults }) => defaults) as CoreSettings
