// The certificate authorities that every TLS client of this program trusts if its settings name none. Left alone, the
// runtimes would use a list of their own, which lacks the authorities that the operator has installed.
import { existsSync, readFileSync } from "node:fs"
import tls from "node:tls"
import { extraAuthoritiesFile } from "../config/processFacts.ts"
import { pemBlocks } from "./pem.ts"

let known: ReadonlyArray<string> | undefined

/** Node.js before 22.15 cannot ask the system. Like the runtime, this ignores a file that does not exist. */
const authoritiesOf = (source: "system" | "bundled" | "extra"): ReadonlyArray<string> => {
  if (tls.getCACertificates !== undefined) return tls.getCACertificates(source)
  if (source === "bundled") return tls.rootCertificates
  const file = source === "extra" ? extraAuthoritiesFile() : ""
  return existsSync(file) ? pemBlocks(readFileSync(file, "utf8"), "CERTIFICATE") : []
}

/**
 * One PEM text for each authority. A machine without authorities of its own, such as a small container, uses those that
 * come with the runtime. NODE_EXTRA_CA_CERTS adds to both.
 */
export const systemAuthorities = (): Array<string> => {
  if (known === undefined) {
    const system = authoritiesOf("system")
    known = [...new Set([...system.length > 0 ? system : authoritiesOf("bundled"), ...authoritiesOf("extra")])]
  }
  return [...known]
}
