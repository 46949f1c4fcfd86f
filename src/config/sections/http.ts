// `[http]`: the HTTP API, its limits and its first listener. `[http_listeners.<name>]` adds more listeners.
import { choice, cidrList, duration, filePath, integer, size, text, textList, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"
import { defaultListener, type ListenerSettings } from "./listener.ts"

/** These keys mean the same as in `[listeners.<name>]`. */
type SharedKey =
  | "address"
  | "port"
  | "enabled"
  | "allow"
  | "deny"
  | "proxyProtocol"
  | "trustForwardedFor"
  | "certificate"
  | "key"
  | "tlsVersions"
  | "ciphers"

export interface HttpListenerSettings extends Pick<ListenerSettings, SharedKey> {
  /** A prefix of all paths, such as "/emqttd", for proxies that do not remove it. "" = none. */
  readonly path: string
}

export interface NamedHttpListener extends HttpListenerSettings {
  readonly name: string
}

export interface HttpSettings extends HttpListenerSettings {
  /** Origins of web pages that may use the API (CORS), such as "https://example.com"; "*" = all. */
  readonly origins: ReadonlyArray<string>
  /** The API's own pages may use plain HTTP under these host names. IP addresses and localhost are always allowed. */
  readonly hosts: ReadonlyArray<string>
  /** A file with API keys, one on each line: key:secret[:role]. Read at the start and at each reload; "" = none. */
  readonly keysFile: string
  /**
   * MQTT users may publish and receive over HTTP as if they were clients of this MQTT listener: with its
   * authenticators, access rules and mount point. "" = they may not.
   */
  readonly usersOf: string
  /** True if programs for older brokers may publish with /mqtt/publish, /api/v2/mqtt/publish and /api/v4/mqtt/publish. */
  readonly legacyPublish: boolean
  /** The callers that may read /metrics without a key: "loopback", "all" or "none". */
  readonly openMetrics: "loopback" | "all" | "none"
  /** True if the role viewer may read the payloads of messages. */
  readonly viewerPayloads: boolean
  /** Origins of pages that may show the dashboard in a frame; "self" = the origin of the dashboard. */
  readonly frameAncestors: ReadonlyArray<string>
  /** Memory for the topic tree and the rates of clients, 64 KiB to 4 GiB. Above it new topics are left out. */
  readonly topicTreeMemory: number
  /**
   * Open connections, 1 to 100,000. Above the limit, the connection that has waited longest for its client is closed.
   */
  readonly maxConnections: number
  /** Requests that are answered at the same time, 1 to 100,000. Others get 503. */
  readonly maxRequests: number
  /** Size of the head of a request, 1 KiB to 1 MiB. A larger one gets 431. */
  readonly maxHeader: number
  /** Size of a body, 1 KiB to 256 MiB. A larger one gets 413. */
  readonly maxBody: number
  /** Size of the bodies of all requests together, 1 MiB to 16 GiB. Above it a request gets 503. */
  readonly maxBodyMemory: number
  /** Messages in one request to publish a list, 1 to 100,000. A longer list gets 400. */
  readonly maxPublishList: number
  /** Messages that one API key may publish in a second, 0 to 10,000,000; 0 = no limit. Above it: 429. */
  readonly maxPublishRate: number
  /** Event streams at the same time, 0 to 100,000. Further ones get 503. */
  readonly maxStreams: number
  /** Messages that wait for the reader of one event stream, 16 KiB to 1 GiB. Above it new messages are dropped. */
  readonly streamBuffer: number
  /** Time limit for a client to send a request, 100 ms to 10 min. Above it: 408. */
  readonly requestTimeoutMillis: number
  /** A connection without requests is closed after this time, 1 s to 1 h. */
  readonly idleTimeoutMillis: number
}

export const httpListenerDefaults: HttpListenerSettings = {
  enabled: true,
  address: "127.0.0.1",
  port: 18_083,
  path: "",
  allow: [],
  deny: [],
  proxyProtocol: false,
  trustForwardedFor: false,
  certificate: "",
  key: "",
  tlsVersions: defaultListener.tlsVersions,
  ciphers: ""
}

export const httpDefaults: HttpSettings = {
  ...httpListenerDefaults,
  origins: [],
  hosts: [],
  keysFile: "",
  usersOf: "tcp",
  legacyPublish: true,
  openMetrics: "loopback",
  viewerPayloads: false,
  frameAncestors: [],
  topicTreeMemory: 64 * 1024 * 1024,
  maxConnections: 1_000,
  maxRequests: 400,
  maxHeader: 16 * 1024,
  maxBody: 1024 * 1024,
  maxBodyMemory: 64 * 1024 * 1024,
  maxPublishList: 1_000,
  maxPublishRate: 0,
  maxStreams: 200,
  streamBuffer: 1024 * 1024,
  requestTimeoutMillis: 30_000,
  idleTimeoutMillis: 75_000
}

/**
 * True if the settings configure at most the address of the API, as the container image does. Then an MQTT listener on
 * the same port takes precedence.
 */
export const givesWay = (http: HttpSettings): boolean =>
  JSON.stringify({ ...http, address: "" }) === JSON.stringify({ ...httpDefaults, address: "" })

const anyText = text("a text", () => true)

export const httpListener: Fields<HttpListenerSettings> = {
  enabled: ["enabled", truth],
  address: [
    "address",
    text(
      "an IP address or a host name, without port, or unix: and a path",
      (value) => value.startsWith("unix:") ? /^unix:\/.{1,100}$/.test(value) : /^[\w.:%-]+$/.test(value)
    )
  ],
  port: ["port", integer(0, 65_535)],
  path: ["path", text(`a path such as "/emqttd", or ""`, (value) => value === "" || /^(?:\/[\w.~-]+)+$/.test(value))],
  allow: ["allow", cidrList],
  deny: ["deny", cidrList],
  proxyProtocol: ["proxy_protocol", truth],
  trustForwardedFor: ["trust_forwarded_for", truth],
  certificate: ["certificate", anyText],
  key: ["key", anyText],
  tlsVersions: ["tls_versions", textList(`"1.2" and "1.3"`, (value) => value === "1.2" || value === "1.3")],
  ciphers: ["ciphers", anyText]
}

export const http: Fields<HttpSettings> = {
  ...httpListener,
  origins: [
    "origins",
    textList(
      `origins such as "https://example.com", or "*"`,
      (value) => value === "*" || /^https?:\/\/[^/\s?#]+$/.test(value)
    )
  ],
  hosts: ["hosts", textList("host names without port", (value) => /^[\w.-]+$/.test(value))],
  keysFile: ["keys_file", filePath(`the path of a file, or "" for none`)],
  usersOf: ["users_of", anyText],
  legacyPublish: ["legacy_publish", truth],
  openMetrics: ["open_metrics", choice(["loopback", "all", "none"])],
  viewerPayloads: ["viewer_payloads", truth],
  frameAncestors: [
    "frame_ancestors",
    textList(
      `origins such as "https://example.com", or "self"`,
      (value) => value === "self" || /^https?:\/\/[\w.-]+(?::\d+)?$/.test(value)
    )
  ],
  topicTreeMemory: ["topic_tree_memory", size(64 * 1024, 4 * 1024 ** 3)],
  maxConnections: ["max_connections", integer(1, 100_000)],
  maxRequests: ["max_requests", integer(1, 100_000)],
  maxHeader: ["max_header", size(1024, 1024 ** 2)],
  maxBody: ["max_body", size(1024, 256 * 1024 ** 2)],
  maxBodyMemory: ["max_body_memory", size(1024 ** 2, 16 * 1024 ** 3)],
  maxPublishList: ["max_publish_list", integer(1, 100_000)],
  maxPublishRate: ["max_publish_rate", integer(0, 10_000_000)],
  maxStreams: ["max_streams", integer(0, 100_000)],
  streamBuffer: ["stream_buffer", size(16 * 1024, 1024 ** 3)],
  requestTimeoutMillis: ["request_timeout", duration({ minimum: "100ms", maximum: "10m" })],
  idleTimeoutMillis: ["idle_timeout", duration({ minimum: "1s", maximum: "1h" })]
}
