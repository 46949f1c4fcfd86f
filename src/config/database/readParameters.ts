// Reads the parameters of a database URL. The names for TLS are the same for all databases, in the spellings of their
// usual clients. Pure.
// A parameter that asks for protection, or looks like one, is honoured or refused. No text quotes a value.
import { Result } from "effect"
import type { Database, TlsFile } from "../../base/platform/outbound/Database.ts"
import { nearest } from "../suggest.ts"
import type { DatabaseKind, UrlParts } from "./splitUrl.ts"

/** If parameters disagree, the later mode of this list counts. */
const sslModes = ["disable", "allow", "prefer", "no-verify", "require", "verify-ca", "verify-full"] as const
export type SslMode = (typeof sslModes)[number]

export const stricter = (one: SslMode | undefined, other: SslMode): SslMode =>
  one !== undefined && sslModes.indexOf(one) > sslModes.indexOf(other) ? one : other

export const tlsFiles = ["ca", "certificate", "key"] as const

export interface Requested {
  mode?: SslMode
  readonly files: { [File in TlsFile]?: { readonly parameter: string; readonly path: string } }
  methods?: Database["methods"]
  readonly warnings: Array<string>
}

const folded = (text: string): string => text.toLowerCase().replace(/[-_.\s]/g, "")

const byWord = <Meaning extends string>(words: { readonly [One in Meaning]: string }): ReadonlyMap<string, Meaning> =>
  new Map(Object.entries<string>(words).flatMap(([one, all]) => all.split(" ").map((word) => [word, one as Meaning])))

const modeNames = ["sslmode", "ssl", "tls", "usessl", "requiressl", "starttls", "sslaccept"]
const modeValues = byWord<SslMode>({
  "disable": "disable disabled false 0",
  "allow": "allow",
  "prefer": "prefer preferred",
  "no-verify": `noverify skipverify acceptinvalidcerts {"rejectunauthorized":false}`,
  "require": "require required true 1",
  "verify-ca": "verifyca",
  "verify-full": `verifyfull verifyidentity strict {"rejectunauthorized":true}`
})
const fileNames = byWord<TlsFile>({
  ca: "sslrootcert sslca sslcacerts",
  certificate: "sslcert sslcertfile",
  key: "sslkey sslkeyfile"
})

/** Protections that the broker lacks, with the values that do not ask for them. */
const unsupported: ReadonlyMap<string, { readonly harmless: RegExp; readonly advice?: string }> = new Map([
  ["channelbinding", {
    harmless: /^(?:disable|prefer)$/,
    advice: "Replace it with sslmode=verify-full&require_auth=scram-sha-256"
  }],
  ["gssencmode", { harmless: /^(?:disable|prefer)$/ }],
  ["sslcertmode", { harmless: /^allow$/ }],
  ["sslcompression", { harmless: /^[01]$/ }],
  ["sslsni", { harmless: /^1$/ }],
  ["sslnegotiation", { harmless: /^postgres$/ }],
  ["sslminprotocolversion", { harmless: /^tlsv1[12]?$/, advice: "Remove it, and set the version on the server" }],
  ["sslmaxprotocolversion", { harmless: /^tlsv13$/ }],
  ["sslpassword", { harmless: /^$/, advice: "Remove it, and use a key without a passphrase" }],
  ["sslcrl", { harmless: /^$/ }],
  ["sslcrldir", { harmless: /^$/ }],
  ["requirepeer", { harmless: /^$/ }],
  ["verifyservercertificate", { harmless: /^false$/ }],
  ["service", { harmless: /^$/, advice: "Write the parameters of that service into the URL" }]
])

const ordinary: { readonly [Kind in DatabaseKind]: ReadonlyArray<string> } = {
  postgres: "host hostaddr port user password dbname options application_name connect_timeout".split(" "),
  mysql: ["socket"],
  redis: ["socket"],
  ldap: [],
  influx: "db rp u p precision consistency org orgID bucket accept_partial no_sync".split(" ")
}

const protections = [...modeNames, ...fileNames.keys(), "channel_binding", "require_auth", "gssencmode", "requirepeer"]

/** In LDAP, "!" marks an extension that a client must not ignore, and the number is that of StartTLS. */
const protectiveWord = /ssl|tls|cert|verif|secur|crypt|trust|requir|unauthorized|^ca(?:file|path)?$|!|146620037/

const looksProtective = (name: string, value: string): boolean =>
  protectiveWord.test(name) || /^(?:require|verify)/.test(value) ||
  (name !== "sqlmode" && nearest(name, protections) !== undefined)

/** Finds a parameter behind a wrong separator, as in "/database&sslmode=require". */
const hidesProtection = (text: string): boolean =>
  [...text.matchAll(/[?&;#,\s]([\w-]+)=/g)]
    .some(([, name = ""]) => protections.some((one) => folded(one) === folded(name)))

const authMethods = ["password", "md5", "scram-sha-256", "none", "gss", "sspi", "oauth"]

const methodsOf = (value: string): ReadonlyArray<string> | undefined => {
  const listed = value.split(",")
  const sign = value.startsWith("!") ? "!" : ""
  if (!listed.every((one) => authMethods.some((method) => one === sign + method))) return undefined
  return sign === "" ? listed : authMethods.filter((method) => !listed.includes(`!${method}`))
}

/** `known` are further parameters, which the caller reads. */
export const readParameters = (
  kind: DatabaseKind,
  { fragment, parameters, path }: UrlParts,
  known: ReadonlyArray<string>
): Result.Result<Requested, string> => {
  if ([path, fragment, ...parameters.values()].some(hidesProtection)) {
    return Result.fail(`a parameter has a wrong separator. Write "?" before the first one, and "&" before the others`)
  }
  const requested: Requested = { files: {}, warnings: [] }
  const forTls = `For TLS, write ${kind === "influx" ? "https://" : "sslmode=verify-full"}`
  // If a password has "?" or "&" without an escape, its rest looks like parameters.
  let mayBeSecret = [...parameters, fragment].join().includes("@")
  for (const [index, [written, value]] of [...parameters].entries()) {
    const [name, word] = [folded(written), folded(value)]
    const shown = mayBeSecret || !/^[\w.-]{1,40}$/.test(written) ? `number ${index + 1}` : written
    const [file, lacking] = [fileNames.get(name), unsupported.get(name)]
    mayBeSecret ||= name === "password" || name === "p"
    if (ordinary[kind].includes(written) || known.includes(written)) continue
    if (modeNames.includes(name)) {
      // MySQL's clients do not verify with REQUIRED, and its servers make their own certificates.
      const mode = kind === "mysql" && word === "required" ? "no-verify" : modeValues.get(word)
      if (mode === undefined) return Result.fail(`${written} has an unknown value. Use one of ${sslModes.join(", ")}`)
      requested.mode = stricter(requested.mode, mode)
    } else if (file !== undefined) {
      if (kind === "influx") return Result.fail(`${written} is not supported. Use https:// and the setting ${file}`)
      if (file === "ca" && value === "system") requested.mode = "verify-full"
      else if (value !== "") requested.files[file] = { parameter: written, path: value }
    } else if (kind === "postgres" && name === "requireauth") {
      const methods = value === "" ? authMethods : methodsOf(value)
      if (methods === undefined) {
        return Result.fail(
          `${written} has an unknown value. List some of ${authMethods.join(", ")}, all or none with "!"`
        )
      }
      requested.methods = methods
    } else if (lacking !== undefined) {
      if (lacking.harmless.test(word)) continue
      return Result.fail(`the broker cannot do what ${written} asks for. ${lacking.advice ?? `Remove it. ${forTls}`}`)
    } else if (looksProtective(name, word)) {
      return Result.fail(
        `the parameter ${shown} is unknown, and may ask for protection. Correct it or remove it. ${forTls}`
      )
    } else {
      const effect = kind === "influx" ? "is unknown, and goes to the server as it is" : "is ignored"
      requested.warnings.push(`the parameter ${shown} ${effect}. Correct it or remove it`)
    }
  }
  return Result.succeed(requested)
}
