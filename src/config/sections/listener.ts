// `[listeners.<name>]`: an address on which clients are accepted, its protocol, and which clients may connect.
import { caGrantList } from "../grants.ts"
import { listenerTypes, tlsTypes, usualPorts } from "../listenerTypes.ts"
import {
  choice,
  choiceList,
  cidrList,
  duration,
  integer,
  pemFile,
  plain,
  size,
  text,
  textList,
  trueOrFalse,
  type ValueCodec,
  wordList
} from "../settingCodecs.ts"
import { defaultsOf, type Named, namedSection, onlyIf, setting, tableCodec, type ValuesOf } from "../table.ts"
import { authenticatorTypes } from "./authentication.ts"

export const certificateNames = [
  "none",
  "user_name_cn",
  "user_name_dn",
  "user_name_san",
  "client_id_cn",
  "client_id_dn",
  "client_id_san"
] as const

const isMountpoint = (value: string): boolean =>
  value === "" || (!/[+#\0]/.test(value) && !/^\$(?!\{)/.test(value) && Buffer.byteLength(value) <= 1024)

export const anyText = text("a text", () => true)

export const listenAddress: ValueCodec<string> = {
  ...text(
    "an IP address or a host name, without port, or unix: and a path",
    (value) => value.startsWith("unix:") ? /^unix:\/.{1,100}$/.test(value) : /^[\w.:%-]+$/.test(value)
  ),
  use: { kind: "listen" }
}
const unixMode = text(`octal permissions, as in "0660"`, (value) => /^0?[0-7]{3}$/.test(value))
const mountPoint = text("a topic of at most 1,024 bytes without + and #, not beginning with $", isMountpoint)
/** Splits `*.example.org=/etc/a.pem:/etc/a.key`. A path may begin with a drive of Windows. */
export const sniEntry = /^([^=]+)=((?:[a-z]:[\\/])?[^:]+):((?:[a-z]:[\\/])?[^:]+)$/i
const sniCertificates: ValueCodec<ReadonlyArray<string>> = {
  ...textList(`"server name=certificate file:key file"`, (value) => sniEntry.test(value)),
  use: {
    kind: "pem",
    mapPaths: (entries, change) =>
      entries.map((entry) =>
        entry.replace(sniEntry, (_, name, certificate, key) => `${name}=${change(certificate)}:${change(key)}`)
      )
  }
}
export const tlsVersions = wordList(`"1.2" and "1.3"`, (value) => value === "1.2" || value === "1.3")

const listenerLinks = choiceList(
  authenticatorTypes,
  (input) => input === "" || Array.isArray(input),
  ", or an empty list"
)

const isPath = (value: unknown): value is string =>
  typeof value === "string" && /^\/[!$&'()*+,\-./0-9:;=@A-Z_a-z~%]{0,255}$/.test(value)
const arePaths = (value: unknown): value is ReadonlyArray<string> =>
  Array.isArray(value) && value.length > 0 && value.every(isPath)

/** One path, or a list. In a text, as in the environment, a comma before a slash separates two paths. */
const paths = plain<string | ReadonlyArray<string>>(
  `a path that begins with /, as in "/mqtt", or a list of them`,
  { kind: "list", separator: ", " },
  (input) => {
    const given = typeof input === "string" ? input.split(/,\s*(?=\/)/) : input
    if (!arePaths(given)) return undefined
    return given.length === 1 ? given[0] : given
  }
)

const wsAllowedOrigins = wordList(
  `origins like "https://example.com", or "null"`,
  (value) => value === "null" || /^[a-z][a-z0-9+.-]*:\/\/[^/\s]+$/i.test(value)
)

/** These apply only to `ws` and `wss`. */
export const webSocketFields = {
  path: setting("path", "Path", paths, ["/mqtt", "/"])`
    The path of the URL, as in ws://host:8083/mqtt, or a list of paths. MQTT.js asks for "/" if its URL has no path. A
    request for another path gets HTTP 404, and a request without WebSocket gets 426. Both responses explain what this
    port is.`,
  wsRequireSubprotocol: setting("ws_require_subprotocol", "Require the MQTT subprotocol", trueOrFalse, true)`
    Whether clients must name MQTT as their subprotocol. true: clients must offer the subprotocol "mqtt" ("mqttv3.1.1"
    and "mqttv3.1" also count), as MQTT requires. Others get HTTP 400. false: a client may offer none, but one that
    offers only unknown ones still gets HTTP 400.`,
  wsAllowedOrigins: setting("ws_allowed_origins", "Allowed origins", wsAllowedOrigins, [])`
    Only web pages of these origins may connect, such as ["https://example.com"]. Others get HTTP 403. "null" is the
    origin of local files. Empty = all pages may connect, with two exceptions, because any web page can make a browser
    connect. First, with a client certificate, only pages of the same origin may connect (https, same host and port).
    Second, on the broker's own machine only pages of http://localhost and similar origins may connect, as long as
    access.anonymous = "loopback" admits local clients without a user name. Clients other than browsers send no origin
    and are not affected.`,
  wsMaxFrameSize: setting("ws_max_frame_size", "Maximum WebSocket message size", size("1KiB", "1GiB"), "16MiB")`
    Size of one WebSocket message, in one frame or in fragments, {range}. A larger one closes the connection with code
    1009. Its content is MQTT packets, for which connection.max_packet_size applies. A high value needs no memory,
    because the broker does not collect frames.`,
  wsMaxHeaderSize: setting("ws_max_header_size", "Maximum header size", size("512B", "64KiB"), "8KiB")`
    Size of the HTTP request that opens a WebSocket, cookies included, {range}. A larger one gets HTTP 431. The request
    must be complete within connect_timeout.`,
  wsPingIntervalMillis: setting("ws_ping_interval", "Ping interval", duration("1s", "1h", "0s"), "30s")`
    The broker sends a WebSocket ping after this time without sending anything, {range}; "0s" = never. Proxies close
    silent connections, nginx after 60 s.`,
  trustForwardedFor: setting("trust_forwarded_for", "Trust X-Forwarded-For", trueOrFalse, false)`
    Whether a proxy tells the broker the address of each client. true: a proxy in front of this listener writes the
    client's address at the end of X-Forwarded-For. The broker uses it for access.anonymous, access rules and the log;
    allow and deny still apply to the proxy. A request without such an address gets HTTP 400. false: the client counts
    as having the proxy's address. If the proxy runs on this machine and names a remote client (X-Forwarded-For,
    X-Real-IP or Forwarded), the client's address is 0.0.0.0, so it does not count as local.`
}

// The defaults of type and port depend on the name of the listener (decodeSettings.ts).
const fields = {
  type: setting("type", "Type", choice(listenerTypes), "tcp")`
    The protocol that clients use: "tcp" (MQTT over TCP), "tls" (over TLS), "ws" (over WebSocket) or "wss" (over
    WebSocket and TLS). Default: the name of the listener if it is one of these, otherwise "tcp". A protection that the
    type lacks, such as client_certificate with "tcp", is an error.`,
  address: setting("address", "Address", listenAddress, "0.0.0.0")`
    The address on which the broker accepts clients. "0.0.0.0" means all IPv4 interfaces, "::" all IPv6 and IPv4
    interfaces, and "127.0.0.1" only this machine.

    With "0.0.0.0" the broker also listens on ::1 if the machine has IPv6, because "localhost" often means that
    address. "unix:/run/emqttd/mqtt.sock" is a Unix socket, whose clients count as local. The broker replaces a socket
    file that no process uses.`,
  port: setting("port", "Port", integer(0, 65_535), 1883)`
    The port to which clients connect, {range}. The default follows the type of the listener: 1883 for tcp, 8883 for
    tls, 8083 for ws and 8084 for wss.

    With 0 the system chooses a port, and the log shows it. If the port is in use, or needs a privilege (below 1024),
    the broker exits with code 69.`,
  unixMode: setting("unix_mode", "Socket permissions", unixMode, "0660")`
    Permissions of a Unix socket's file, in octal. "0666" allows every user of the machine to connect.`,
  maxConnections: setting("max_connections", "Maximum connections", integer(1, 10_000_000), 1_000_000)`
    Connections at the same time, {range}. A further client gets CONNACK 0x97 Quota exceeded (3.x: 3). Each connection
    needs an open file, so all listeners together stay below the system's limit (ulimit -n). At the start the log has a
    warning if that limit allows fewer than 4,096 clients.`,
  maxConnectionRate: setting("max_connection_rate", "Maximum connection rate", integer(0, 1_000_000), 50_000)`
    New connections per second, {range}; 0 = no limit. Above it: CONNACK 0x9F Connection rate exceeded (3.x: 3). Lower
    it if services behind the broker cannot handle all clients that reconnect at once.`,
  maxConnectionBurst: setting("max_connection_burst", "Connection burst", integer(0, 1_000_000), 0)`
    Connections that may arrive at once after a pause, {range}. 0 = those of one second.`,
  backlog: setting("backlog", "Backlog", integer(1, 65_535), 4_096)`
    Connections that the kernel holds until the broker accepts them, {range}, but at most net.core.somaxconn. Further
    clients have to wait.`,
  tcpKeepAliveMillis: setting("tcp_keep_alive", "TCP keep alive", duration("10s", "2h", "0s"), "10m")`
    The idle time after which the kernel probes a connection. It checks whether the client's host still responds. If
    there is no response for the same time again, the connection is closed. {range}; "0s" = never. This finds clients
    that have vanished and use a long MQTT keep alive or none. Raise it for devices that sleep longer and keep their
    connection.`,
  enabled: setting("enabled", "Enabled", trueOrFalse, true)`
    Whether this listener accepts clients.`,
  connectTimeoutMillis: setting("connect_timeout", "Time limit for CONNECT", duration("100ms", "10m", "0s"), "0s")`
    Time limit from the accepted socket to a complete CONNECT, {range}. After it the socket is closed. "0s" =
    connection.connect_timeout.`,
  allow: setting("allow", "Allowed networks", cidrList, [])`
    Networks whose clients may connect, such as ["10.0.0.0/8", "fd00::/8"]. Others are disconnected at once. Empty = all
    may connect.`,
  deny: setting("deny", "Denied networks", cidrList, [])`
    Networks whose clients are disconnected at once. It takes precedence over allow.`,
  mountpoint: setting("mountpoint", "Mount point", mountPoint, "")`
    A prefix for all topics of these clients. The broker adds it to the topics that they send and removes it from those
    that they receive. So several groups of clients can share a broker without seeing each other's messages. %c or
    \${clientid} is the client id, %u or \${username} the user name; a "/" must follow, as in "users/%u/". A client is
    rejected (CONNACK 0x85 or 0x86; 3.x: 2 or 4) if that name contains /, + or #, or would make the prefix begin with $,
    as the user $SYS would with "%u/".`,
  mountResponseTopic: setting("mount_response_topic", "Mount the Response Topic", trueOrFalse, true)`
    Whether the Response Topic of MQTT 5 gets the mount point too. Then a reply reaches the client that has asked, and no
    client can aim it at another mount point. Switch it off only if your services add the prefix themselves.`,
  zone: setting("zone", "Zone", anyText, "")`
    The zone whose limits apply to these clients; see [zones].`,
  authentication: setting("authentication", "Authenticators", listenerLinks, [])`
    How these clients authenticate: a list as in authentication.links. ["password_file"] requires a password on this
    listener, whatever other listeners do. Empty = authentication.links. SCRAM is offered if the list has "users" or is
    empty.`,
  proxyProtocol: setting("proxy_protocol", "PROXY protocol", trueOrFalse, false)`
    Whether each connection begins with a PROXY header. true: a proxy in front of this listener sends a PROXY header,
    version 1 or 2, before all other bytes, also before TLS. The broker then uses the client address in that header. A
    connection with a missing or invalid header is closed.`,
  proxyProtocolTimeoutMillis: setting(
    "proxy_protocol_timeout",
    "Time limit for the PROXY header",
    duration("100ms", "10m"),
    "5s"
  )`
    Time limit for the PROXY header, {range}. After it the connection is closed.`,
  certificate: setting("certificate", "Certificate", pemFile, "")`
    A file with the broker's certificate, followed by its chain. A TLS listener without a certificate and a key uses
    the certificate of [acme].

    The format is PEM, DER, PKCS #7, or PKCS #12 without a passphrase. The broker reads the certificate, key and CA
    files again whenever they change, and at a reload. If the new certificate and key are invalid, it keeps the old
    ones and logs why. If they are unreadable or invalid at the start, the broker exits with code 78.`,
  key: setting("key", "Private key", pemFile, "")`
    A file with the private key of the certificate.`,
  sniCertificates: setting("sni_certificates", "Certificates by server name", sniCertificates, [])`
    Other certificates for clients that request another server name (SNI): each as "name=certificate:key":
    ["*.example.org=/etc/emqttd/org.pem:/etc/emqttd/org.key"].`,
  ca: setting("ca", "CA of clients", pemFile, "")`
    A file with the CAs that sign client certificates. The broker checks the certificates of clients against it.

    A directory with the links of \`openssl rehash\` works too. If the file of the broker's own certificate has no
    chain, the broker sends the intermediate CAs that it finds here.`,
  crl: setting("crl", "Revocation lists", pemFile, "")`
    A file with revocation lists. The CA that issued a client's certificate needs one: if it is missing or expired, the
    broker rejects new clients of that CA. CAs above it and the broker's own CAs need none. The log and
    \`emqttd check\` warn before a list expires. When the lists are read again, connected clients with a revoked
    certificate are disconnected (MQTT 5: DISCONNECT 0x87 Not authorized), unless authentication.when_revoked =
    "keep".`,
  clientCertificate: setting(
    "client_certificate",
    "Client certificates",
    choice(["off", "optional", "required"]),
    "off"
  )`
    Whether clients need a certificate: "off", "optional" (a client may have none, but an invalid one is rejected) or
    "required".`,
  certificateAs: setting("certificate_as", "Name from the certificate", choice(certificateNames), "none")`
    Which name in a client's certificate becomes its user name or client id. It replaces the name that the client
    sends in CONNECT. "user_name_cn" and "client_id_cn" take the common name, and "none" takes no name.

    "user_name_dn" and "client_id_dn" take the whole subject. "user_name_san" and "client_id_san" take a subject
    alternative name with its kind, such as "DNS:pump-7.example.com".`,
  certificateTenant: setting("certificate_tenant", "Tenant from the certificate", choice(["none", "o", "ou"]), "none")`
    Takes the client's tenant from the subject of its certificate: "o" (organization) or "ou" (organizational unit). A
    certificate with none or several of them is rejected. "none" = they are not used.`,
  allowedTenants: setting("allowed_tenants", "Allowed tenants of each CA", caGrantList, [])`
    The tenants that the certificates of each CA may name, as in "acme=Acme CA". A CA is its common name or its SHA-256
    fingerprint, and an entry without one holds for all. "*" = any tenant. A certificate without a tenant reaches all
    tenants with "(operator)", and none with "(none)". The broker's own CAs need no entry.`,
  tlsVersions: setting("tls_versions", "TLS versions", tlsVersions, ["1.2", "1.3"])`
    The accepted TLS versions: "1.2" and "1.3".`,
  ciphers: setting("ciphers", "Ciphers", anyText, "")`
    The ciphers of TLS 1.2, as a list for OpenSSL; "" = the runtime's default.`,
  maxRecordSize: setting("max_record_size", "Maximum TLS record size", size("512B", "16KiB"), "16KiB")`
    Data in one TLS record that the broker sends, {range}. Lower it for devices with a small TLS buffer, such as "1KiB"
    for an ESP8266: the broker does not see a client's request for small records. Larger messages still arrive, in
    several records. With Deno the broker does not start if this is below 16KiB.`,
  handshakeTimeoutMillis: setting("handshake_timeout", "Time limit for the handshake", duration("100ms", "10m"), "10s")`
    Time limit for a TLS handshake, {range}. After it the connection is closed. A handshake that makes progress gets
    this time again, up to six times in all.`,
  maxHandshakes: setting("max_handshakes", "Maximum handshakes", integer(1, 1_000_000), 1_000)`
    TLS handshakes at the same time, or connections that wait for their PROXY header, {range}. A further connection is
    closed, so that connected clients keep their service.`,
  ...webSocketFields
}

export type ListenerSettings = Named<ValuesOf<typeof fields>>

export const defaultListener: ListenerSettings = { name: "tcp", ...defaultsOf(fields) }

/** This listener exists besides `tcp` as long as the settings mention no listener. */
export const defaultWebSocketListener: ListenerSettings = {
  ...defaultListener,
  name: "ws",
  type: "ws",
  port: usualPorts.ws
}

export const listeners = namedSection({
  example: "tcp",
  canWait: true,
  suggested: "first",
  defaults: [defaultListener, defaultWebSocketListener],
  isLive: true,
  explanation: `
    Each table [listeners.<name>] opens one address. The listener \`tcp\` exists by default. The listener \`ws\` exists
    as long as neither this file nor the environment nor a flag mentions a listener. Tables with the name or type tls,
    ws or wss use the default port of that type. To close a listener, set enabled = false. Names have lower-case
    letters, digits, - and _.

    After SIGHUP the broker reads this file and the certificates again. It starts, stops and changes the listeners that
    differ. Other listeners and their clients are not affected. Clients of a removed listener get 0x98 Administrative
    action.`,
  conditions: [
    onlyIf(fields.type, ["ws", "wss"], ...Object.values(webSocketFields)),
    onlyIf(fields.type, tlsTypes, fields.certificate, fields.key, fields.sniCertificates, fields.ca, fields.crl),
    onlyIf(fields.type, tlsTypes, fields.clientCertificate, fields.certificateAs, fields.allowedTenants),
    onlyIf(fields.type, tlsTypes, fields.tlsVersions, fields.ciphers, fields.handshakeTimeoutMillis),
    onlyIf(fields.type, tlsTypes, fields.maxRecordSize)
  ],
  fields
}, tableCodec(fields, defaultsOf(fields)))
