// `[listeners.<name>]`: an address on which clients are accepted, its protocol, and which clients may connect.
import type { Fields } from "../table.ts"
import { choice, cidrList, duration, integer, text, textList, truth } from "../settingCodecs.ts"
import { type AuthenticatorType, listenerLinks } from "./authentication.ts"
import { webSocketDefaults, webSocketFields, type WebSocketSettings } from "./webSocket.ts"

export const listenerTypes = ["tcp", "tls", "ws", "wss"] as const
export type ListenerType = (typeof listenerTypes)[number]

/** The default port of each type, as in the original. */
export const usualPorts: { readonly [Type in ListenerType]: number } = { tcp: 1883, tls: 8883, ws: 8083, wss: 8084 }

export const certificateNames = ["none", "user_name_cn", "user_name_dn", "client_id_cn", "client_id_dn"] as const

export interface ListenerSettings extends WebSocketSettings {
  /** The name in `[listeners.<name>]`: letters, digits, `_` and `-`. */
  readonly name: string
  /** Default: the listener's name if it is one of the types, otherwise tcp. */
  readonly type: ListenerType
  /**
   * An IP address, a host name, or `unix:` and a path. `0.0.0.0` means all IPv4 interfaces, `::` all IPv6 and IPv4
   * interfaces.
   */
  readonly address: string
  /**
   * 0 to 65535; 0 = the system chooses. If the port is in use or not permitted, the broker exits with code 69. Ignored
   * with `unix:`.
   */
  readonly port: number
  /** Permissions of a Unix socket's file, in octal. */
  readonly unixMode: string
  /** 1 to 10,000,000. A further client gets CONNACK 0x97 Quota exceeded (3.x: 3). */
  readonly maxConnections: number
  /**
   * New connections per second, 0 to 1,000,000; 0 = no limit. Above it: CONNACK 0x9F Connection rate exceeded (3.x: 3).
   */
  readonly maxConnectionRate: number
  /**
   * Connections that may arrive at once after a pause, 0 to 1,000,000. 0 = as many as the rate allows in one second.
   */
  readonly maxConnectionBurst: number
  /** Connections that the kernel holds until they are accepted, 1 to 65535. The system has its own maximum. */
  readonly backlog: number
  /**
   * After this time without traffic the kernel checks whether the client's host still answers. 10 s to 2 h; 0 = never.
   */
  readonly tcpKeepAliveMillis: number
  readonly enabled: boolean
  /** 100 ms to 10 min; 0 = connection.connect_timeout. */
  readonly connectTimeoutMillis: number
  /** Networks whose clients may connect; empty = all. */
  readonly allow: ReadonlyArray<string>
  /** Networks whose clients are disconnected at once. Takes precedence over `allow`. */
  readonly deny: ReadonlyArray<string>
  /** A prefix for every topic of these clients. `%c` is the client id, `%u` the user name; "" = none. */
  readonly mountpoint: string
  /** The table [zones.<name>] whose limits apply to these clients; "" = none. */
  readonly zone: string
  /** The authenticators for these clients, in their order. Empty = `authentication.links`. */
  readonly authentication: ReadonlyArray<AuthenticatorType>
  /** True if each connection begins with a PROXY header, version 1 or 2. A connection without one is closed. */
  readonly proxyProtocol: boolean
  /** Time limit for the PROXY header, 100 ms to 10 min. */
  readonly proxyProtocolTimeoutMillis: number
  /** A PEM file with the certificate and its chain. */
  readonly certificate: string
  /** A PEM file. */
  readonly key: string
  /** `server name=certificate file:key file`, for clients that request this name (SNI). */
  readonly sniCertificates: ReadonlyArray<string>
  /** A PEM file with the authorities that sign client certificates. */
  readonly ca: string
  /** A PEM file with revoked certificates; "" = none. */
  readonly crl: string
  readonly clientCertificate: "off" | "optional" | "required"
  /** How the name in a client certificate is used. */
  readonly certificateAs: (typeof certificateNames)[number]
  readonly tlsVersions: ReadonlyArray<string>
  /** As a list for OpenSSL; "" = the runtime's default. */
  readonly ciphers: string
  /** Time limit of a TLS handshake, 100 ms to 10 min. */
  readonly handshakeTimeoutMillis: number
  /** TLS handshakes at the same time, 1 to 1,000,000. A further connection is closed. */
  readonly maxHandshakes: number
}

export const defaultListener: ListenerSettings = {
  name: "tcp",
  type: "tcp",
  address: "0.0.0.0",
  port: 1883,
  unixMode: "0660",
  maxConnections: 1_000_000,
  maxConnectionRate: 50_000,
  maxConnectionBurst: 0,
  backlog: 4096,
  tcpKeepAliveMillis: 600_000,
  enabled: true,
  connectTimeoutMillis: 0,
  allow: [],
  deny: [],
  mountpoint: "",
  zone: "",
  authentication: [],
  proxyProtocol: false,
  proxyProtocolTimeoutMillis: 5_000,
  certificate: "",
  key: "",
  sniCertificates: [],
  ca: "",
  crl: "",
  clientCertificate: "off",
  certificateAs: "none",
  tlsVersions: ["1.2", "1.3"],
  ciphers: "",
  handshakeTimeoutMillis: 10_000,
  maxHandshakes: 1_000,
  ...webSocketDefaults
}

/** This listener exists besides `tcp` as long as the settings mention no listener. */
export const defaultWebSocketListener: ListenerSettings = {
  ...defaultListener,
  name: "ws",
  type: "ws",
  port: usualPorts.ws
}

/** The path in `unix:/run/emqttd.sock`, or undefined if the address is not a Unix socket. */
export const unixPathOf = (address: string): string | undefined =>
  address.startsWith("unix:") ? address.slice("unix:".length) : undefined

const isMountpoint = (value: string): boolean =>
  value === "" || (!/[+#\0]/.test(value) && !value.startsWith("$") && Buffer.byteLength(value) <= 1024)

const seconds = { minimum: "100ms", maximum: "10m" }
const anyText = text("a text", () => true)

export const listener: Fields<Omit<ListenerSettings, "name">> = {
  type: ["type", choice(listenerTypes)],
  address: [
    "address",
    text(
      "an IP address or a host name, without port, or unix: and a path",
      (value) => value.startsWith("unix:") ? /^unix:\/.{1,100}$/.test(value) : /^[\w.:%-]+$/.test(value)
    )
  ],
  port: ["port", integer(0, 65_535)],
  unixMode: ["unix_mode", text(`octal permissions, as in "0660"`, (value) => /^0?[0-7]{3}$/.test(value))],
  maxConnections: ["max_connections", integer(1, 10_000_000)],
  maxConnectionRate: ["max_connection_rate", integer(0, 1_000_000)],
  maxConnectionBurst: ["max_connection_burst", integer(0, 1_000_000)],
  backlog: ["backlog", integer(1, 65_535)],
  tcpKeepAliveMillis: ["tcp_keep_alive", duration({ minimum: "10s", maximum: "2h", zero: true })],
  enabled: ["enabled", truth],
  connectTimeoutMillis: ["connect_timeout", duration({ ...seconds, zero: true })],
  allow: ["allow", cidrList],
  deny: ["deny", cidrList],
  mountpoint: [
    "mountpoint",
    text("a topic of at most 1,024 bytes without + and #, not beginning with $", isMountpoint)
  ],
  zone: ["zone", anyText],
  authentication: ["authentication", listenerLinks],
  proxyProtocol: ["proxy_protocol", truth],
  proxyProtocolTimeoutMillis: ["proxy_protocol_timeout", duration(seconds)],
  certificate: ["certificate", anyText],
  key: ["key", anyText],
  sniCertificates: [
    "sni_certificates",
    textList(`"server name=certificate file:key file"`, (value) => /^[^=]+=[^:]+:[^:]+$/.test(value))
  ],
  ca: ["ca", anyText],
  crl: ["crl", anyText],
  clientCertificate: ["client_certificate", choice(["off", "optional", "required"])],
  certificateAs: ["certificate_as", choice(certificateNames)],
  tlsVersions: ["tls_versions", textList(`"1.2" and "1.3"`, (value) => value === "1.2" || value === "1.3")],
  ciphers: ["ciphers", anyText],
  handshakeTimeoutMillis: ["handshake_timeout", duration(seconds)],
  maxHandshakes: ["max_handshakes", integer(1, 1_000_000)],
  ...webSocketFields
}
