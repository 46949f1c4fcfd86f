// The alerts of listeners, their limits and their certificates.
import type { AlertKind, NoAlert } from "../../metrics/AlertKind.ts"

export const limitReached: AlertKind = {
  name: "limit_reached",
  severity: "error",
  title: "New clients are refused at a limit",
  advice: "Raise the named limit, or find the clients that use it up: emqttd ctl clients list",
  manual: "docs/reference/limits.md#overload",
  ends: "check",
  concern: "limit",
  counters: ["overload_entered_total", "overload_refused_total", "tls_handshakes_refused_total"],
  isNamedByOperator: true
}

export const addressLimit: AlertKind = {
  name: "address_limit",
  severity: "info",
  title: "Single addresses are refused at a limit",
  advice:
    "This keeps out only these addresses. If many of your clients share one, raise the limit or use a PROXY header.",
  manual: "docs/reference/limits.md#overload",
  ends: "check",
  concern: "limit",
  counters: ["connections_rate_exceeded_total", "password_checks_refused_address_total"]
}

const replaceIt = "Replace the file, and run: emqttd ctl reload"
const aboutChecks = "docs/reference/certificates.md#checks-of-tls"

export const tlsUnusable: AlertKind = {
  name: "tls_unusable",
  severity: "error",
  title: "The TLS set-up locks out all clients",
  advice: "Correct the named file or setting, test it with `emqttd check`, and run: emqttd ctl reload",
  manual: aboutChecks,
  ends: "check",
  concern: "certificate"
}

export const tlsMisconfigured: AlertKind = {
  name: "tls_misconfigured",
  severity: "warning",
  title: "The TLS set-up has a mistake",
  advice: "Correct the named file or setting, test it with `emqttd check`, and run: emqttd ctl reload",
  manual: aboutChecks,
  ends: "check",
  concern: "certificate"
}

export const otherCiphersServe: NoAlert = {
  because: "Common lists of ciphers have such names, and the others serve. A client that is refused raises an alert."
}

export const certificateExpired: AlertKind = {
  name: "certificate_expired",
  severity: "error",
  title: "A certificate or revocation list has expired",
  advice: replaceIt,
  manual: "docs/reference/certificates.md#expiry",
  ends: "check",
  concern: "certificate"
}

export const certificateExpiring: AlertKind = {
  name: "certificate_expiring",
  severity: "warning",
  title: "A certificate or revocation list expires within two weeks",
  advice: replaceIt,
  manual: "docs/reference/certificates.md#expiry",
  ends: "check",
  concern: "certificate"
}

/** Tools such as certbot renew a certificate 30 days before its end, so this is no warning yet. */
export const certificateDue: AlertKind = {
  name: "certificate_due",
  severity: "info",
  title: "A certificate or revocation list expires within a month",
  advice: "Make sure that it is renewed in time. After you replace the file, run: emqttd ctl reload",
  manual: "docs/reference/certificates.md#expiry",
  ends: "check",
  concern: "certificate"
}

export const renewalFailing: AlertKind = {
  name: "renewal_failing",
  severity: "warning",
  title: "The broker cannot obtain a certificate",
  advice: "Check the cause in the message. With ACME, the broker must reach the CA, and the CA must be able to " +
    "verify your domain. The broker retries by itself. See how long the present certificate lasts: emqttd ctl" +
    " certificates list",
  manual: "docs/guides/lets-encrypt.md",
  ends: "check",
  delayMillis: 10 * 60_000,
  concern: "certificate"
}

export const ownCaExpiring: AlertKind = {
  name: "own_ca_expiring",
  severity: "warning",
  title: "One of the broker's own CAs expires within a year",
  advice: "Rotate it now. All its certificates stop working when it expires.",
  manual: "docs/guides/rotate-ca.md",
  ends: "check",
  concern: "certificate"
}

export const clientCertificateExpiring: AlertKind = {
  name: "client_certificate_expiring",
  severity: "warning",
  title: "An issued client certificate expires while it is in use",
  advice:
    "Issue a new certificate with the same name, and install it on the device: emqttd ctl certificates client CLIENT_ID",
  manual: "docs/guides/mutual-tls.md",
  ends: "check",
  concern: "certificate"
}

export const worksByDefault: NoAlert = {
  because: "A default installation can have it, and works. A client that is refused later raises an alert."
}
