// The certificates of one table of the settings, as examineTls.ts takes them, and what it returns.
import type { TlsCertificates } from "../../../base/platform/TlsContext.ts"
import { sniEntry } from "../../../config/sections/listener.ts"
import type { ListenerSettings } from "../../../config/Settings.ts"
import type { AlertKind, NoAlert } from "../../../metrics/AlertKind.ts"

/** The alerts begin these numbers of days before an expiry. */
export const dueDays = 30
export const expiringDays = 14

export interface PemFile {
  /** The whole key, such as "listeners.tls.ca". */
  readonly setting: string
  readonly file: string
  readonly text: string
}

/** A certificate that the broker presents, followed by its chain. */
export interface OwnChain extends PemFile {
  /** Set for an entry of `sni_certificates`. */
  readonly serverName?: string | undefined
  readonly isFromAcme?: boolean | undefined
}

export interface TlsSetup {
  /** Such as "listeners.tls" or "bridges.cloud". */
  readonly table: string
  /** A node of a cluster is both a server and a client. */
  readonly role: "server" | "client" | "node"
  readonly own: ReadonlyArray<OwnChain>
  readonly ca?: PemFile | undefined
  readonly crl?: PemFile | undefined
  /** Whether the other side needs a certificate of `ca`. */
  readonly peerCertificate: "off" | "optional" | "required"
  readonly ciphers?: string
}

export interface TlsFinding {
  readonly setting: string
  /** Whole sentences, with the file, the certificate and the remedy. */
  readonly message: string
  /** The same for the same kind of mistake, whichever certificate has it. */
  readonly problem: string
  /** An "error" locks out all clients. `check` and the log leave out a "notice". */
  readonly level: "error" | "warning" | "notice"
  readonly alerting: AlertKind | NoAlert
  /** The fingerprint of the certificate, if the finding is about its expiry. */
  readonly expiring?: string | undefined
}

/** The end of a certificate that the broker presents, or of a CRL. Metrics and the renewal use it. */
export interface Expiry {
  /** The whole key, such as "listeners.tls.certificate". */
  readonly setting: string
  /** The server name or the CA that it is for; "" for the certificate of the listener. */
  readonly of: string
  /** In ms since 1970. */
  readonly at: number
  /** When a certificate became valid. */
  readonly from?: number
  readonly isFromAcme?: boolean | undefined
}

export interface Examination {
  readonly findings: ReadonlyArray<TlsFinding>
  readonly expiries: ReadonlyArray<Expiry>
  /** The findings hold until this time, in ms since 1970. It is at most a day ahead. */
  readonly until: number
}

export const withoutTls: Examination = { findings: [], expiries: [], until: Infinity }

type InFiles = TlsCertificates & { readonly isFromAcme: boolean; readonly isMissing: boolean }

/** `table` is that of an MQTT listener or an HTTP listener. */
export const listenerSetup = (table: string, settings: ListenerSettings, read: InFiles): TlsSetup => {
  const { certificate, isFromAcme, isMissing, names } = read
  const optional = (key: "ca" | "crl") => {
    const text = read[key]
    return text === undefined ? undefined : { setting: `${table}.${key}`, file: settings[key], text }
  }
  const file = isFromAcme ? "the chain from ACME" : settings.certificate
  return {
    table,
    role: "server",
    own: [
      ...isMissing ? [] : [{ setting: `${table}.certificate`, file, text: certificate, isFromAcme }],
      ...names.map(({ certificate: text, serverName }, index) => ({
        setting: `${table}.sni_certificates`,
        file: sniEntry.exec(settings.sniCertificates[index] ?? "")?.[2] ?? "",
        text,
        serverName
      }))
    ],
    ca: optional("ca"),
    crl: optional("crl"),
    peerCertificate: settings.clientCertificate,
    ciphers: settings.ciphers
  }
}

type NodeFiles = Readonly<Record<"ca" | "certificate", string>>

export const clusterSetup = (files: NodeFiles, texts: NodeFiles): TlsSetup => ({
  table: "cluster",
  role: "node",
  own: [{ setting: "cluster.certificate", file: files.certificate, text: texts.certificate }],
  ca: { setting: "cluster.ca", file: files.ca, text: texts.ca },
  peerCertificate: "required"
})
