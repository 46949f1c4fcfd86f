// Addresses as text. Without Effect, so that `emqttd pub` starts quickly.

/** The path in `unix:/run/mqtt.sock`, or undefined if the address is not a Unix socket. */
export const unixPath = (address: string): string | undefined =>
  address.startsWith("unix:") ? address.slice("unix:".length) : undefined

/** 127.0.0.1:1883, [::1]:1883, unix:/run/mqtt.sock */
export const hostPort = (address: string, port: number): string =>
  unixPath(address) !== undefined ? address : address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`

/** The address of a peer such as 127.0.0.1:50412 or ::1:50412. */
export const withoutPort = (peer: string): string => peer.slice(0, peer.lastIndexOf(":"))
