// Says whether an address is on this machine or in a local network, and which client network it belongs to. Plain
// functions.

const loopback = /^(?:(?:::ffff:)?127(?:\.\d+){1,3}|::1|\[::1\]|localhost|unix:.*)$/is

/** Takes an IP address, a host name, the host of a URL, or `unix:` and a path. */
export const isLoopback = (host: string): boolean => loopback.test(host)

/**
 * Returns true if the host of a URL is on this machine or in a local network. Such a server is reached without the
 * proxy to the internet.
 */
export const isNearby = (host: string): boolean => {
  const name = host.toLowerCase().replace(/^\[|\]$/g, "")
  if (isLoopback(name)) return true
  if (name.includes(":")) return /^(?:f[cd]|fe[89ab])/.test(name)
  if (/^\d+(?:\.\d+){3}$/.test(name)) {
    return /^(?:10\.|192\.168\.|169\.254\.|172\.(?:1[6-9]|2\d|3[01])\.|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.)/.test(
      name
    )
  }
  return !name.includes(".") || /\.(?:localhost|local|lan|internal|home\.arpa)$/.test(name)
}

/** Takes the address of a socket. A proxy or NAT can give such an address to anybody. */
export const isPrivate = (address: string): boolean => address !== "" && isNearby(address.replace(/^::ffff:/i, ""))

/**
 * Returns the network that counts as one client. This is an IPv4 address or a /64 of IPv6, because a client with one
 * address of a /64 can use all of them.
 */
export const networkKey = (address: string): string => {
  if (!address.includes(":")) return address
  const plain = address.toLowerCase().replace(/%.*$/, "")
  if (plain.startsWith("::ffff:") && plain.includes(".")) return plain.slice("::ffff:".length)
  const [left = "", right] = plain.split("::")
  const groups = left === "" ? [] : left.split(":")
  const trailing = right === undefined || right === "" ? [] : right.split(":")
  while (right !== undefined && groups.length + trailing.length < 8) groups.push("0")
  return [...groups, ...trailing].slice(0, 4).map((group) => group.replace(/^0+(?=.)/, "")).join(":") + "::/64"
}
