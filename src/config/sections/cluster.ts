// `[cluster]`: the other nodes of this broker. There is no cluster while `listen`, `peers` and `discovery` are empty.
import { choice, duration, hiddenText, integer, size, text, textList, truth } from "../settingCodecs.ts"
import type { Fields } from "../table.ts"

export interface ClusterSettings {
  /** 1 to 255 characters. Nodes with another cluster name are rejected. */
  readonly name: string
  /**
   * host:port at which other nodes reach this one, or unix:/path. For "" see `clusterListensOn` in nodeAddresses.ts.
   */
  readonly listen: string
  /** host:port that other nodes are given. "" = the listening address, or this machine's first address. */
  readonly advertise: string
  /** host:port of some members, a host alone for port 4370, or unix:/path. */
  readonly peers: ReadonlyArray<string>
  /** A DNS name whose addresses are members: `host:port` (A, AAAA) or `_service._tcp.name` (SRV); "" = none. */
  readonly discovery: string
  /**
   * Time between two DNS queries, and between two attempts to reach configured peers that are not members. 1 s to 1 h.
   */
  readonly discoveryIntervalMillis: number
  /** The same on all members. "" = only nodes of the same user on this machine. Secret. */
  readonly secret: string
  /** A file with the secret, instead of `secret`. */
  readonly secretFile: string
  /** For an upgrade: accepts nodes of release 0.1.0, whose links are neither encrypted nor authenticated. */
  readonly allowProtocol1: boolean
  /** TLS between the nodes. Both sides need a certificate signed by `ca`. */
  readonly tls: boolean
  readonly certificate: string
  readonly key: string
  readonly ca: string
  /** Whether the node serves clients while it can reach no more than half of the members. */
  readonly minority: "serve" | "refuse"
  /** How long a dead member is remembered, with the messages that wait for it. 1 min to 3650 d. */
  readonly forgetAfterMillis: number
  /**
   * This node adopts the PostgreSQL store of a member that has been dead for this time. 0 s to 3650 d; Infinity =
   * never.
   */
  readonly adoptAfterMillis: number
  /** Limit of members, dead ones included. 2 to 10,000. Further nodes are rejected. */
  readonly maxMembers: number
  /** Time between two probes of members, 100 ms to 1 min. */
  readonly probeIntervalMillis: number
  /** After this time without an answer, other members are asked to probe too. 50 ms to 1 min. */
  readonly probeTimeoutMillis: number
  /** A suspected member that does not answer within this time counts as dead. 500 ms to 10 min. */
  readonly suspicionTimeoutMillis: number
  /** Time between two heartbeats of a link, 500 ms to 1 min. A link that is silent for five of them is closed. */
  readonly heartbeatIntervalMillis: number
  /** Time limit for TCP, TLS and the handshake of a link, 500 ms to 1 min. */
  readonly connectTimeoutMillis: number
  /** Unauthenticated connections allowed from one address (IPv6: from one /64 network), 8 to 512. */
  readonly maxHandshakesPerAddress: number
  /** The longest pause between two attempts to reach a member, 100 ms to 1 h. */
  readonly maxBackoffMillis: number
  /** 256 KiB to 512 MiB. A longer frame closes its link. */
  readonly maxFrameBytes: number
  /**
   * If no member confirms a client id within this time, the node serves the CONNECT without the others. 100 ms to 1
   * min.
   */
  readonly claimTimeoutMillis: number
  /**
   * Time limit for each step when a session moves to another node. After a time-out the session stays where it was. 1 s
   * to 10 min.
   */
  readonly takeoverTimeoutMillis: number
  /**
   * How long a stopping node stays in the cluster at most, so that other nodes can take over its sessions. 0 s to 5
   * min.
   */
  readonly drainTimeoutMillis: number
  /** Limit of bytes that wait for one peer, 1 MiB to 4 GiB. Above it each sender applies its own policy. */
  readonly maxSendQueueBytes: number
  /**
   * If a node does not acknowledge a QoS 1 or 2 message within this time, the message is stored for it and the
   * publisher gets its acknowledgement. 100 ms to 10 min.
   */
  readonly forwardTimeoutMillis: number
  /** Limits of what is stored for one node: 1 to 10,000,000 messages, and 1 MiB to 64 GiB. */
  readonly outboxMessages: number
  readonly outboxBytes: number
  readonly outboxWhenFull: "drop_oldest" | "drop_newest"
  /** Limits of the records that a node keeps while a member is absent, each 1 to 10,000,000. */
  readonly maxFacts: number
  readonly maxReceiptBlocks: number
}

const SECOND = 1_000
const DAY = 24 * 60 * 60 * SECOND
const MEBIBYTE = 1024 * 1024

export const clusterDefaults: ClusterSettings = {
  name: "emqttd",
  listen: "",
  advertise: "",
  peers: [],
  discovery: "",
  discoveryIntervalMillis: 30 * SECOND,
  secret: "",
  secretFile: "",
  allowProtocol1: false,
  tls: false,
  certificate: "",
  key: "",
  ca: "",
  minority: "serve",
  forgetAfterMillis: DAY,
  adoptAfterMillis: 60 * SECOND,
  maxMembers: 1_000,
  probeIntervalMillis: SECOND,
  probeTimeoutMillis: SECOND / 2,
  suspicionTimeoutMillis: 5 * SECOND,
  heartbeatIntervalMillis: 2 * SECOND,
  connectTimeoutMillis: 5 * SECOND,
  maxHandshakesPerAddress: 64,
  maxBackoffMillis: 10 * SECOND,
  claimTimeoutMillis: 5 * SECOND,
  takeoverTimeoutMillis: 10 * SECOND,
  drainTimeoutMillis: 3 * SECOND,
  maxFrameBytes: 8 * MEBIBYTE,
  maxSendQueueBytes: 64 * MEBIBYTE,
  forwardTimeoutMillis: 5 * SECOND,
  maxFacts: 100_000,
  maxReceiptBlocks: 100_000,
  outboxMessages: 100_000,
  outboxBytes: 128 * MEBIBYTE,
  outboxWhenFull: "drop_oldest"
}

export const clusterPort = 4370

export interface NodeAddress {
  readonly host: string
  /** 0 on a Unix socket, or if the system should choose a port. */
  readonly port: number
}

/** Parses host, host:port, [v6]:port, [v6] or unix:/path. Returns undefined for any other text. */
export const nodeAddressOf = (text: string): NodeAddress | undefined => {
  if (text.startsWith("unix:")) {
    return text.length > "unix:".length && !text.includes("\0") ? { host: text, port: 0 } : undefined
  }
  const found = /^(?:\[([0-9a-fA-F:.]+)\]|([\w.-]+))(?::(\d{1,5}))?$/.exec(text)
  const port = found?.[3] === undefined ? clusterPort : Number(found[3])
  const host = found?.[1] ?? found?.[2]
  return host === undefined || port > 65_535 ? undefined : { host, port }
}

const isNodeAddress = (value: string): boolean => nodeAddressOf(value) !== undefined
const address = text(`host:port, or "" for the default`, (value) => value === "" || isNodeAddress(value))
const file = text("the path of a file", (value) => !value.includes("\0"))

export const cluster: Fields<ClusterSettings> = {
  name: ["name", text("a name of 1 to 255 characters", (value) => value !== "" && value.length <= 255)],
  listen: ["listen", address],
  advertise: ["advertise", address],
  peers: ["peers", textList("addresses, as in 10.0.0.1:4370", isNodeAddress)],
  discovery: ["discovery", text("a DNS name", (value) => /^(?:[\w.-]+(?::\d{1,5})?)?$/.test(value))],
  discoveryIntervalMillis: ["discovery_interval", duration({ minimum: "1s", maximum: "1h" })],
  secret: ["secret", hiddenText("a text of at most 1,024 characters", (value) => value.length <= 1_024)],
  secretFile: ["secret_file", file],
  allowProtocol1: ["allow_protocol_1", truth],
  tls: ["tls", truth],
  certificate: ["certificate", file],
  key: ["key", file],
  ca: ["ca", file],
  minority: ["minority", choice(["serve", "refuse"])],
  forgetAfterMillis: ["forget_after", duration({ minimum: "1m", maximum: "3650d" })],
  adoptAfterMillis: ["adopt_after", duration({ minimum: "0s", maximum: "3650d", never: true })],
  maxMembers: ["max_members", integer(2, 10_000)],
  probeIntervalMillis: ["probe_interval", duration({ minimum: "100ms", maximum: "1m" })],
  probeTimeoutMillis: ["probe_timeout", duration({ minimum: "50ms", maximum: "1m" })],
  suspicionTimeoutMillis: ["suspicion_timeout", duration({ minimum: "500ms", maximum: "10m" })],
  heartbeatIntervalMillis: ["heartbeat_interval", duration({ minimum: "500ms", maximum: "1m" })],
  connectTimeoutMillis: ["connect_timeout", duration({ minimum: "500ms", maximum: "1m" })],
  maxHandshakesPerAddress: ["max_handshakes_per_address", integer(8, 512)],
  maxBackoffMillis: ["max_backoff", duration({ minimum: "100ms", maximum: "1h" })],
  claimTimeoutMillis: ["claim_timeout", duration({ minimum: "100ms", maximum: "1m" })],
  takeoverTimeoutMillis: ["takeover_timeout", duration({ minimum: "1s", maximum: "10m" })],
  drainTimeoutMillis: ["drain_timeout", duration({ minimum: "0s", maximum: "5m" })],
  maxFrameBytes: ["max_frame", size(256 * 1024, 512 * MEBIBYTE)],
  maxSendQueueBytes: ["max_send_queue", size(MEBIBYTE, 4096 * MEBIBYTE)],
  forwardTimeoutMillis: ["forward_timeout", duration({ minimum: "100ms", maximum: "10m" })],
  maxFacts: ["max_facts", integer(1, 10_000_000)],
  maxReceiptBlocks: ["max_receipt_blocks", integer(1, 10_000_000)],
  outboxMessages: ["outbox_messages", integer(1, 10_000_000)],
  outboxBytes: ["outbox_size", size(MEBIBYTE, 65_536 * MEBIBYTE)],
  outboxWhenFull: ["outbox_when_full", choice(["drop_oldest", "drop_newest"])]
}

/** If this is false, no part of the cluster is started. */
export const isClustered = ({ discovery, listen, peers }: ClusterSettings): boolean =>
  listen !== "" || discovery !== "" || peers.length > 0
