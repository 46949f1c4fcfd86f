// Finds the certificate files of all outbound connections in the settings. Pure.
import { databasesIn } from "./database/databasesIn.ts"
import { type TableEntry, tablesOf, textsOf } from "./guard/tablesOf.ts"
import type { Settings } from "./Settings.ts"

export interface NamedFile {
  /** The whole key, such as "bridges.cloud.ca". */
  readonly setting: string
  readonly file: string
}

/** The files with which the broker connects to a server. The file "" stands for none. */
export interface OutboundFiles {
  readonly table: string
  readonly ca: NamedFile
  readonly certificate: NamedFile
}

const ofTable = (entries: ReadonlyArray<TableEntry>): OutboundFiles => {
  const fileOf = (...keys: ReadonlyArray<string>): NamedFile => {
    const entry = entries.find(({ setting }) => setting.codec.use?.kind === "pem" && keys.includes(setting.key))
    return { setting: entry?.key ?? "", file: textsOf(entry?.value)[0] ?? "" }
  }
  const verifies = !entries.some(({ setting, value }) => setting.key === "tls_verify" && value === false)
  const table = entries[0]?.key.replace(/\.\w+$/, "") ?? ""
  return { table, ca: verifies ? fileOf("ca", "jwks_ca") : fileOf(), certificate: fileOf("certificate") }
}

/** Lists the files of bridges, sinks, channels, authenticators, the store and ACME. A new table needs no line here. */
export const outboundFiles = (settings: Settings): ReadonlyArray<OutboundFiles> => {
  const ofDatabases = databasesIn(settings).map(({ table, tls }): OutboundFiles => {
    const fileOf = (key: "ca" | "certificate", isUsed: boolean) => ({
      setting: `${table}.${tls.fromUrl.includes(key) ? "url" : key}`,
      file: isUsed && tls.use !== "disable" ? tls[key] : ""
    })
    return { table, ca: fileOf("ca", tls.verify !== "nothing"), certificate: fileOf("certificate", true) }
  })
  const isLeftOut = (table: string) =>
    /^(?:listeners|http|http_listeners|cluster)(?:\.|$)/.test(table) ||
    (table === "acme" && settings.acme.domains.length === 0) || ofDatabases.some((one) => one.table === table)
  return [...ofDatabases, ...tablesOf(settings).map(ofTable).filter(({ table }) => !isLeftOut(table))]
    .filter(({ ca, certificate }) => ca.file !== "" || certificate.file !== "")
}
