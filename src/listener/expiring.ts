// Finds certificates and revocation lists of a listener that expire soon, for `emqttd check` and the log. Pure. After a
// revocation list has expired, the runtime rejects every client of its CA, so the operator must know in time.
import { X509Certificate } from "node:crypto"
import type { ListenerSettings } from "../config/Settings.ts"
import { pemBlocks } from "../platform/pem.ts"
import { listExpiries } from "../platform/revocation.ts"
import type { TlsCertificates } from "../platform/TlsContext.ts"

const day = 86_400_000
/** The warnings begin this number of days before the expiry. */
export const warningDays = 7

export interface Expiry {
  /** The key of its setting. */
  readonly setting: "certificate" | "sni_certificates" | "crl"
  /** The server name or the CA that it is for; "" for the certificate of the listener. */
  readonly of: string
  /** In ms since 1970. */
  readonly at: number
}

/** Also names the table of the settings, such as "listeners.tls". */
export interface TableExpiry extends Expiry {
  readonly table: string
}

export const expiriesOf = ({ certificate, crl, names }: TlsCertificates): ReadonlyArray<Expiry> => {
  const endOf = (pem: string): ReadonlyArray<number> =>
    pemBlocks(pem, "CERTIFICATE").slice(0, 1).map((block) => Date.parse(new X509Certificate(block).validTo))
  return [
    ...endOf(certificate).map((at): Expiry => ({ setting: "certificate", of: "", at })),
    ...names.flatMap((one) =>
      endOf(one.certificate).map((at): Expiry => ({ setting: "sni_certificates", of: one.serverName, at }))
    ),
    ...listExpiries(crl).map(({ at, ca }): Expiry => ({ setting: "crl", of: ca, at }))
  ]
}

/** Returns one line for each item that has expired or expires within `warningDays`. `now` is in ms since 1970. */
export const expiring = (
  settings: ListenerSettings,
  certificates: TlsCertificates,
  now: number
): ReadonlyArray<string> =>
  expiriesOf(certificates).filter(({ at }) => at - now <= warningDays * day).map(({ at, of, setting }) => {
    const verb = at > now ? "expires at" : "has expired at"
    const what = setting === "certificate"
      ? `the certificate in ${settings.certificate}`
      : setting === "crl"
      ? `the revocation list of "${of}" in ${settings.crl}`
      : `the certificate for ${of}`
    const effect = setting === "crl"
      ? "the broker rejects all clients of this CA from then on"
      : "clients reject it from then on"
    return `listeners.${settings.name}.${setting}: ${what} ${verb} ${new Date(at).toISOString()}; ${effect}`
  })
