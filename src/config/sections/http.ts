// `[http]`: the HTTP API, its limits and its first listener. `[http_listeners.<name>]` adds more listeners.
import { operator } from "../grants.ts"
import {
  choice,
  cidrList,
  duration,
  filePath,
  integer,
  pemFile,
  size,
  text,
  textList,
  trueOrFalse,
  wordList
} from "../settingCodecs.ts"
import { defaultsOf, type Named, namedSection, section, setting, tableCodec, type ValuesOf } from "../table.ts"
import { anyText, listenAddress, tlsVersions } from "./listener.ts"

const path = text(`a path such as "/emqttd", or ""`, (value) => value === "" || /^(?:\/[\w.~-]+)+$/.test(value))

const headerName = text(`a header such as "Remote-User", or ""`, (value) => /^[\w-]*$/.test(value))
const people = textList(`names, "group:NAME" or "*"`, (value) => value !== "" && value !== "group:")

/** Except for `path` and those of the login, these keys mean the same as in `[listeners.<name>]`. */
const listenerFields = {
  enabled: setting("enabled", "Enabled", trueOrFalse, true)`
    Whether the broker serves the dashboard, the HTTP API, metrics and health checks.

    docs/reference/http.md describes the server. If port 18083 is in use and the settings have no table [http], the
    broker logs a warning and starts without the server.`,
  address: setting("address", "Address", listenAddress, "127.0.0.1")`
    The address of the dashboard and the HTTP API. With "127.0.0.1" only this machine reaches them, and with "0.0.0.0"
    other machines do too.

    Every request needs a key or a password, except health checks and, from this machine, metrics.
    "unix:/run/emqttd-http.sock" is a Unix socket.`,
  port: setting("port", "Port", integer(0, 65_535), 18083)`
    The port of the HTTP API and the dashboard, {range}; 0 = the system chooses.`,
  path: setting("path", "Path prefix", path, "")`
    A prefix of all paths, for a proxy that passes it on, as in "/emqttd". "" = none.`,
  allow: setting("allow", "Allowed networks", cidrList, [])`
    Networks whose clients may connect; empty = all.`,
  deny: setting("deny", "Denied networks", cidrList, [])`
    Networks whose clients are disconnected at once. Takes precedence over \`allow\`.`,
  proxyProtocol: setting("proxy_protocol", "PROXY protocol", trueOrFalse, false)`
    Whether each connection begins with a PROXY header, version 1 or 2.`,
  trustForwardedFor: setting("trust_forwarded_for", "Trust X-Forwarded-For", trueOrFalse, false)`
    Whether only a proxy reaches this port, and writes the address of its client at the end of X-Forwarded-For. The
    broker uses it for bans, metrics and the limit of wrong passwords. False: a client of a proxy on this machine has
    the address 0.0.0.0, so it does not count as local.`,
  loginHeader: setting("login_header", "Login by proxy: header with the name", headerName, "")`
    The header in which a proxy names the person who has logged in there, such as "Remote-User". The proxy has to
    replace this header in every request. "" = no login by a proxy. docs/reference/proxy-login.md has examples.`,
  loginGroupsHeader: setting("login_groups_header", "Login by proxy: header with the groups", headerName, "")`
    The header with the groups of that person, separated by commas, such as "Remote-Groups". The proxy has to replace
    or remove it in every request.`,
  loginProxies: setting("login_proxies", "Login by proxy: addresses of the proxy", cidrList, [])`
    The addresses from which these headers count. Each program at such an address can name any person. A Unix socket
    has the address 127.0.0.1.`,
  loginAdministrators: setting("login_administrators", "Login by proxy: administrators", people, [])`
    The people who are administrators, such as ["ann", "group:ops"]. "*" = all whom the proxy names.`,
  loginAdministratorsFile: setting(
    "login_administrators_file",
    "Login by proxy: file with administrators",
    filePath(`a file, or "" for none`),
    ""
  )`
    A file with the names of further administrators, one a line. The broker reads it for each request, so another
    program can keep it up to date. While it is missing or unreadable, it names nobody.`,
  loginViewers: setting("login_viewers", "Login by proxy: viewers", people, [])`
    The people who are viewers, in the same form. A person in neither list gets no role.`,
  loginAllowedTenants: setting(
    "login_allowed_tenants",
    "Login by proxy: allowed tenants",
    textList(`"${operator}"`, (name) => name === operator),
    []
  )`
    Whether everybody whom the proxy names may see all tenants. Once there has been a tenant, "*" in the lists above
    gives a role only with ["(operator)"] here.`,
  certificate: setting("certificate", "Certificate", pemFile, "")`
    A PEM file with the certificate for HTTPS. The broker reads the file again when it changes. "" = plain HTTP,
    unless the certificate comes from ACME.`,
  key: setting("key", "Private key", pemFile, "")`
    A PEM file with the private key of the certificate for HTTPS.`,
  acme: setting("acme", "Certificate from ACME", trueOrFalse, false)`
    Whether the API uses HTTPS with the certificate from ACME. Until the first one is there, it refuses all clients.`,
  tlsVersions: setting("tls_versions", "TLS versions", tlsVersions, ["1.2", "1.3"])`
    The accepted TLS versions: "1.2" and "1.3".`,
  ciphers: setting("ciphers", "Ciphers", anyText, "")`
    The ciphers of TLS 1.2, as a list for OpenSSL; "" = the runtime's default.`
}

const origins = wordList(
  `origins such as "https://example.com", or "*"`,
  (value) => value === "*" || /^https?:\/\/[^/\s?#]+$/.test(value)
)
const frameAncestors = wordList(
  `origins such as "https://example.com", or "self"`,
  (value) => value === "self" || /^https?:\/\/[\w.-]+(?::\d+)?$/.test(value)
)

export const http = section({
  suggested: "last",
  isLive: true,
  fields: {
    ...listenerFields,
    origins: setting("origins", "Allowed origins", origins, [])`
      Origins of web pages that may use the API, such as "https://example.com". "*" = all.`,
    hosts: setting(
      "hosts",
      "Allowed host names",
      wordList("host names without port", (value) => /^(?:[\w.-]+|\*)$/.test(value)),
      []
    )`
      Host names that browsers may use over plain HTTP, such as ["broker.lan"]. IP addresses, localhost, HTTPS and other
      programs need no entry. "*" = all names, which ends the protection against DNS rebinding. Use it only if no
      browser reaches the broker except through a proxy with its own login.`,
    keysFile: setting(
      "keys_file",
      "File with API keys",
      filePath(`the path of a file, or "" for none`),
      "",
      "fileOnly"
    )`
      A file with API keys, one a line, as key:secret or key:secret:role. The roles are administrator, viewer and
      publisher. A reload reads it again. \`emqttd ctl keys\` makes further keys.`,
    usersOf: setting("users_of", "Listener for MQTT users", anyText, "tcp")`
      MQTT users may publish and receive over HTTP as if they were clients of this listener: with its authenticators,
      access rules, mount point, allow and deny. They may not if it requires client certificates, or if this is "".
      Unless you set this, they also may not if neither tcp nor a listener with the same authenticators and mount point
      would take their password from their address.`,
    legacyPublish: setting("legacy_publish", "Old publish routes", trueOrFalse, true)`
      Whether programs for older brokers may publish: they use /mqtt/publish, /api/v2/mqtt/publish and
      /api/v4/mqtt/publish.`,
    openMetrics: setting("open_metrics", "Metrics without a key", choice(["loopback", "all", "none"]), "loopback")`
      The HTTP clients that may read /metrics without a key: "loopback" (this machine), "all" or "none".`,
    viewerPayloads: setting("viewer_payloads", "Viewers read payloads", trueOrFalse, false)`
      Whether keys with the role viewer may read payloads: values of topics, retained messages, traces and refused
      results of message rules.`,
    frameAncestors: setting("frame_ancestors", "Pages that may frame the dashboard", frameAncestors, [])`
      Origins of pages that may show the dashboard in a frame, such as "https://example.com". "self" is the origin of
      the dashboard, which Home Assistant needs. Empty = no page may.`,
    topicTreeMemory: setting("topic_tree_memory", "Memory for the topic tree", size("64KiB", "4GiB"), "64MiB")`
      Memory for the dashboard's topic tree and rates of clients, {range}. The broker uses it only after the tree was
      opened. Above it new topics are left out, and the page says so. The topics of streams have a second limit of this
      size, and always use memory.`,
    maxConnections: setting("max_connections", "Maximum connections", integer(1, 100_000), 1_000)`
      Connections of each HTTP listener, {range}. Above it, the one that has waited longest for its client is closed.
      One key or user may take 90% of this limit, of max_requests and of max_body_memory (docs/reference/http.md). The
      limits below also apply to each listener. All HTTP listeners use at most an eighth of the files that the process
      may open (ulimit -n).`,
    maxRequests: setting("max_requests", "Maximum concurrent requests", integer(1, 100_000), 400)`
      Requests that are served at the same time, {range}. Others get status 503.`,
    maxHeader: setting("max_header", "Maximum header size", size("1KiB", "1MiB"), "16KiB")`
      Size of the head of a request, {range}. A larger one gets 431.`,
    maxBody: setting("max_body", "Maximum body size", size("1KiB", "256MiB"), "1MiB")`
      Size of the body of a request, {range}. A larger one gets 413. An uploaded file may always have 11 MiB.`,
    maxBodyMemory: setting("max_body_memory", "Memory for bodies", size("1MiB", "16GiB"), "64MiB")`
      Size of the bodies of all requests together, {range}. Above it a request gets 503.`,
    maxPublishList: setting("max_publish_list", "Maximum messages per request", integer(1, 100_000), 1_000)`
      Messages in one request to publish a list, {range}. A longer list gets 400.`,
    maxPublishRate: setting("max_publish_rate", "Maximum publish rate", integer(0, 10_000_000), 0)`
      Messages that one API key may publish in a second, {range}; 0 = no limit. Above it a request gets 429. MQTT users
      have the rates of [limits].`,
    maxStreams: setting("max_streams", "Maximum event streams", integer(0, 100_000), 200)`
      Event streams (GET /api/v1/messages) at the same time, {range}. Others get status 503. The same limit applies to
      open dashboards. Other callers have a reserve of 10% if one takes all.`,
    streamBuffer: setting("stream_buffer", "Buffer of an event stream", size("16KiB", "1GiB"), "64MiB")`
      Messages that wait for the reader of one event stream, {range}. If there are more, new messages are dropped, and
      the stream says how many. They also count for queue.max_memory.`,
    requestTimeoutMillis: setting("request_timeout", "Time limit for a request", duration("100ms", "10m"), "30s")`
      A client has this time to send the head of a request, and may pause for as long within the body, {range}. Then it
      gets 408, as it does for a body that stays below 1 kB/s.`,
    idleTimeoutMillis: setting("idle_timeout", "Idle time limit", duration("1s", "1h"), "1m15s")`
      A connection without requests is closed after this time, {range}. After a large response it can take longer.`
  }
})

export const httpListenerDefaults = defaultsOf(listenerFields)

export const httpListeners = namedSection({
  example: "public",
  suggested: "last",
  isLive: true,
  explanation: `
    A table [http_listeners.NAME] opens the API on another address. It has the keys of [http] from \`enabled\` to
    \`ciphers\`, with the same defaults.`,
  fields: listenerFields
}, tableCodec(listenerFields, httpListenerDefaults))

export type HttpSettings = typeof http.defaults
export type HttpListenerSettings = ValuesOf<typeof listenerFields>
export type NamedHttpListener = Named<HttpListenerSettings>

export const httpDefaults = http.defaults

/**
 * True if the settings configure at most the address of the API, as the container image does. Then an MQTT listener on
 * the same port takes precedence.
 */
export const givesWay = (http: HttpSettings): boolean =>
  JSON.stringify({ ...http, address: "" }) === JSON.stringify({ ...httpDefaults, address: "" })
