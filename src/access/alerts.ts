// The alerts of authentication and access rules.
import { type AlertKind, fiveMinutes, type NoAlert } from "../metrics/AlertKind.ts"

export const clientsLockedOut: AlertKind = {
  name: "clients_locked_out",
  severity: "error",
  title: "Clients cannot connect",
  advice: "Correct the login or certificate on the client, or its user on the broker. If a client is meant to stay " +
    "out, ban it or turn it off. See each attempt with: emqttd ctl events CLIENT_ID",
  manual: "docs/operate/troubleshoot.md#clients-that-are-locked-out",
  ends: "check",
  delayMillis: 30_000,
  concern: "refused",
  counters: [
    "connections_refused_total",
    "authentications_busy_total",
    "password_checks_refused_total",
    "sessions_refused_total",
    "sessions_unavailable_total"
  ]
}

export const localClientRefused: AlertKind = {
  name: "local_client_refused",
  severity: "warning",
  title: "A client on the broker's machine has no login",
  advice: "If the client is yours, give it a user: emqttd ctl users add NAME. If it is a stranger behind a tunnel or " +
    "a proxy, end this alert with: emqttd ctl config set access.anonymous=nowhere. The value loopback would admit both.",
  manual: "docs/start/secure.md#allow-or-disable-anonymous-access",
  ends: "check",
  concern: "refused"
}

export const strangersRefused: AlertKind = {
  name: "strangers_refused",
  severity: "info",
  title: "Unknown clients are refused",
  advice: "This is normal for a broker on the internet. If one of them is yours, read why with: emqttd ctl alerts list",
  manual: "docs/operate/troubleshoot.md#clients-that-are-locked-out",
  ends: "check",
  concern: "refused",
  counters: [
    "authentications_denied_total",
    "authentications_paused_total",
    "authentication_refusals_repeated_total",
    "connections_banned_total",
    "connections_denied_total",
    "proxy_headers_failed_total",
    "tls_handshakes_failed_total",
    "token_renewals_refused_total",
    "websocket_refused_total"
  ]
}

export const accessDenied: AlertKind = {
  name: "access_denied",
  severity: "warning",
  title: "Messages or subscriptions of clients are denied",
  advice: "If the clients need these topics, allow them in the access rules. Otherwise correct the topics on the " +
    "clients. See each denial with: emqttd ctl events CLIENT_ID",
  manual: "docs/operate/troubleshoot.md#clients-that-are-locked-out",
  ends: "check",
  delayMillis: 30_000,
  concern: "refused",
  counters: ["messages_denied_total", "subscriptions_denied_total", "subscriptions_refused_total"]
}

export const authenticatorFailing: AlertKind = {
  name: "authenticator_failing",
  severity: "warning",
  title: "An authenticator or a source of access rules fails",
  advice: "Check the service or database that it asks. Its clients may be refused meanwhile.",
  manual: "docs/reference/authentication.md",
  ends: fiveMinutes,
  concern: "settings",
  counters: [
    "authentication_failures_total",
    "http_backend_failures_total",
    "http_backend_refused_total",
    "database_failures_total",
    "database_requests_refused_total"
  ],
  subjectField: "link",
  // `namingSetting` in backends/Backend.ts puts the setting before the words of a database.
  redact: (detail) => detail.replace(/(_query|_cmd): .*/s, "$1 has failed. The log has the error."),
  isNamedByOperator: true
}

export const tokenKeysStale: AlertKind = {
  name: "token_keys_stale",
  severity: "warning",
  title: "The keys of an identity provider are not up to date",
  advice: "Check the provider, its address and its CA. Tokens are refused when the keys reach their maximum age.",
  manual: "docs/reference/authentication.md#jwt",
  ends: fiveMinutes,
  delayMillis: 30_000,
  concern: "settings",
  subjectField: "source"
}

export const keysStillGood: NoAlert = { because: "An alert follows when the keys are missing or get old." }

export const tokenClaimMissing: AlertKind = {
  name: "token_claim_missing",
  severity: "warning",
  title: "A claim of tokens is missing or does not fit the settings",
  advice:
    "Correct the setting that the message names, or the provider's mapper. Test a token with: emqttd ctl token test",
  manual: "docs/reference/authentication.md#jwt",
  ends: fiveMinutes,
  concern: "settings",
  subjectField: "setting"
}

export const idTokensUsed: AlertKind = {
  name: "id_tokens_used",
  severity: "warning",
  title: "Clients log in with ID tokens",
  advice: `Let them send access tokens, and set id_tokens to "refuse". If ID tokens are intended, set it to "accept".`,
  manual: "docs/reference/authentication.md#jwt",
  ends: fiveMinutes,
  concern: "settings",
  subjectField: "setting"
}

export const ssoFailing: AlertKind = {
  name: "sso_failing",
  severity: "warning",
  title: "Single sign-on fails",
  advice: "Check the provider, and the settings of [sso]. Meanwhile, this command logs you in: emqttd ctl dashboard",
  manual: "docs/reference/single-sign-on.md#when-the-provider-fails",
  ends: 3 * fiveMinutes,
  concern: "settings",
  counters: ["sso_failures_total"]
}

export const personIsTold: NoAlert = {
  because: "Any stranger can cause it. The login page shows a person the reason.",
  counters: ["sso_logins_refused_total", "sso_logouts_refused_total"]
}

export const clientsDistrusted: AlertKind = {
  name: "clients_distrusted",
  severity: "warning",
  title: "Clients were disconnected because their certificates are no longer trusted",
  advice: "Give them new certificates. If they should have stayed, check the listener's ca and crl, and the clock.",
  manual: "docs/reference/certificates.md#trust-in-clients",
  ends: fiveMinutes,
  concern: "certificate",
  subjectField: "listener"
}

export const clientsRevoked: AlertKind = {
  name: "clients_revoked",
  severity: "info",
  title: "Clients were disconnected because their certificates were revoked",
  advice: "Issue a new certificate for each client that may still connect.",
  manual: "docs/reference/certificates.md#trust-in-clients",
  ends: fiveMinutes,
  concern: "certificate",
  subjectField: "listener"
}

export const stolenMessagesDropped: AlertKind = {
  name: "stolen_messages_dropped",
  severity: "warning",
  title: "Delayed messages of a revoked or leaked credential were dropped",
  advice: "The broker cannot tell the messages of a thief from those of the owner. Publish the rightful ones again.",
  manual: "docs/reference/security.md#stolen-credentials",
  ends: "acknowledgement",
  concern: "dropped"
}

export const revokedOnPurpose: NoAlert = {
  because: "The operator has changed who may connect. A client that retries in vain raises an alert.",
  counters: ["connections_revoked_total"]
}

export const tenantsCreated: AlertKind = {
  name: "tenants_created",
  severity: "info",
  title: "Logins have created tenants",
  advice: "Check that they are your customers: emqttd ctl tenants list --sort created_at",
  manual: "docs/reference/tenants.md#create-tenants-at-their-first-login",
  ends: 86_400_000,
  concern: "settings"
}

export const grantMissing: AlertKind = {
  name: "grant_missing",
  severity: "warning",
  title: "A source of logins lacks a grant",
  advice: "Decide whether these logins may use the topics of tenants. Then set the named setting, either to grant " +
    "the access or to confirm that they have none. See who has access with: emqttd ctl tenants access",
  manual: "docs/reference/tenants.md#access-across-tenants",
  ends: "check",
  concern: "settings"
}

export const tenantNotCreated: AlertKind = {
  name: "tenant_not_created",
  severity: "warning",
  title: "A login could not create its tenant",
  advice: "Its clients are refused. Change the setting that the message names, or add the tenant with: emqttd ctl " +
    "tenants add TENANT",
  manual: "docs/reference/tenants.md#create-tenants-at-their-first-login",
  ends: fiveMinutes,
  concern: "limit"
}
