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
  /** When a certificate became valid. */
  readonly from?: number
  readonly isFromAcme?: boolean | undefined
}

/** Also names the table of the settings, such as "listeners.tls". */
export interface TableExpiry extends Expiry {
  readonly table: string
}

type InForce = TlsCertificates & { readonly isFromAcme?: boolean; readonly isMissing?: boolean }

export const expiriesOf = ({ certificate, crl, isFromAcme, isMissing, names }: InForce): ReadonlyArray<Expiry> => {
  const validityOf = (pem: string) =>
    pemBlocks(pem, "CERTIFICATE").slice(0, 1).map((block) => {
      const { validFrom, validTo } = new X509Certificate(block)
      return { at: Date.parse(validTo), from: Date.parse(validFrom) }
    })
  return [
    ...validityOf(isMissing ? "" : certificate).map((one): Expiry => ({
      setting: "certificate",
      of: "",
      isFromAcme,
      ...one
    })),
    ...names.flatMap(({ certificate, serverName }) =>
      validityOf(certificate).map((one): Expiry => ({ setting: "sni_certificates", of: serverName, ...one }))
    ),
    ...listExpiries(crl).map(({ at, ca }): Expiry => ({ setting: "crl", of: ca, at }))
  ]
}

/** A certificate from ACME may last only days. It is renewed with a third of its lifetime left, so a quarter is late. */
export const expiresWithin = ({ at, from = -Infinity, isFromAcme }: Expiry, days: number, now: number): boolean =>
  at - now <= Math.min(days * day, isFromAcme ? (at - from) / 4 : Infinity)

/** Returns one line for each item that has expired or expires within `warningDays`. `now` is in ms since 1970. */
export const expiring = (
  settings: ListenerSettings,
  certificates: InForce,
  now: number
): ReadonlyArray<string> =>
  expiriesOf(certificates).filter((one) => expiresWithin(one, warningDays, now)).map(({ at, of, setting }) => {
    const verb = at > now ? "expires at" : "has expired at"
    const what = setting === "certificate"
      ? `the certificate ${certificates.isFromAcme ? "from ACME" : `in ${settings.certificate}`}`
      : setting === "crl"
      ? `the revocation list of "${of}" in ${settings.crl}`
      : `the certificate for ${of}`
    const effect = setting === "crl"
      ? "the broker rejects all clients of this CA from then on"
      : "clients reject it from then on"
    return `listeners.${settings.name}.${setting}: ${what} ${verb} ${new Date(at).toISOString()}; ${effect}`
  })
