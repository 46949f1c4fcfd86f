// Returns the URL at which browsers and programs on this machine reach the HTTP API, without a slash at its end.
import { hostPort } from "../../base/platform/Tcp.ts"
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import type { Settings } from "../../config/Settings.ts"

/** An open listener of the API. */
export interface HttpAddress {
  /** The table of its settings, such as "http" or "http_listeners.public". */
  readonly setting: string
  readonly isEncrypted: boolean
  readonly address: string
  readonly port: number
  /** The prefix of all paths. It may be empty. */
  readonly path: string
  readonly examined: () => Examination
}

/** Undefined if HTTP listens nowhere, or only on socket files. */
export const localUrl = (
  addresses: ReadonlyArray<HttpAddress>,
  http: Pick<Settings["http"], "hosts">
): string | undefined => {
  const listener = addresses.find(({ address }) => !address.startsWith("unix:"))
  if (listener === undefined) return undefined
  const { isEncrypted, path, port } = listener
  return `${isEncrypted ? "https" : "http"}://${hostPort(hostOf(listener, http), port)}${path}`
}

/** Certificates are made for names, so a URL with TLS has the first name in `http.hosts`. */
const hostOf = ({ address, isEncrypted }: HttpAddress, { hosts }: Pick<Settings["http"], "hosts">): string => {
  const [name] = hosts
  if (isEncrypted && name !== undefined) return name
  return address === "0.0.0.0" ? "127.0.0.1" : address === "::" ? "::1" : address
}
