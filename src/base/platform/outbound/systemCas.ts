// The certificate authorities that every TLS client of this program trusts if its settings name none. Left alone, the
// runtimes would use a list of their own, which lacks the CAs that the operator has installed.
import { existsSync, readFileSync } from "node:fs"
import tls from "node:tls"
import { pemBlocks } from "../pem.ts"
import { extraCaFile } from "../processInfo.ts"

let known: ReadonlyArray<string> | undefined

/** Node.js before 22.15 cannot ask the system. Like the runtime, this ignores a file that does not exist. */
const casOf = (source: "system" | "bundled" | "extra"): ReadonlyArray<string> => {
  if (tls.getCACertificates !== undefined) return tls.getCACertificates(source)
  if (source === "bundled") return tls.rootCertificates
  const file = source === "extra" ? extraCaFile() : ""
  return existsSync(file) ? pemBlocks(readFileSync(file, "utf8"), "CERTIFICATE") : []
}

/**
 * One PEM text for each CA. A machine without CAs of its own, such as a small container, uses those that
 * come with the runtime. NODE_EXTRA_CA_CERTS adds to both.
 */
export const systemCas = (): Array<string> => {
  if (known === undefined) {
    const system = casOf("system")
    known = [...new Set([...system.length > 0 ? system : casOf("bundled"), ...casOf("extra")])]
  }
  return [...known]
}
