// The certificate authorities that every TLS client of this program trusts if its settings name none. Left alone, the
// runtimes would use a list of their own, which lacks the authorities that the operator has installed.
import { getCACertificates, setDefaultCACertificates } from "node:tls"

let known: ReadonlyArray<string> | undefined
let isDefault = false

/**
 * One PEM text for each authority. A machine without authorities of its own, such as a small container, uses those that
 * come with the runtime. NODE_EXTRA_CA_CERTS adds to both.
 */
export const systemAuthorities = (): Array<string> => {
  if (known === undefined) {
    const system = getCACertificates("system")
    known = [...new Set([...system.length > 0 ? system : getCACertificates("bundled"), ...getCACertificates("extra")])]
  }
  return [...known]
}

/** If `sslmode` in its address asks for TLS, the client of PostgreSQL uses the default authorities of the process. */
export const trustSystemForSslMode = (url: string): void => {
  if (isDefault || URL.parse(url)?.searchParams.has("sslmode") !== true) return
  setDefaultCACertificates(systemAuthorities())
  isDefault = true
}
