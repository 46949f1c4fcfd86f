// Says to which host and port the address of a broker or a web service leads. Pure.
import { dialAddress } from "./dialAddress.ts"
import type { Destination } from "./limitedTo.ts"

const usualPorts: ReadonlyMap<string, number> = new Map([["http:", 80], ["https:", 443]])

/** Returns undefined for any other text. config/database/ reads the URLs of databases. */
export const destinationOf = (address: string): Destination | undefined => {
  const remote = dialAddress(address)
  if (typeof remote !== "string") return { host: remote.host, port: remote.port }
  const url = URL.parse(address)
  const usualPort = usualPorts.get(url?.protocol ?? "")
  if (url === null || usualPort === undefined) return undefined
  return { host: url.hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(url.port || usualPort) }
}
