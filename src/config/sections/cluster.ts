// `[cluster]`: the other nodes of this broker. There is no cluster while `listen`, `peers` and `discovery` are empty.
import type { Dialling } from "../../base/platform/outbound/addressGuard.ts"
import {
  choice,
  duration,
  hiddenText,
  integer,
  size,
  text,
  trueFalseOrAuto,
  trueOrFalse,
  wordList
} from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const clusterPort = 4370

/** Only an address of `ctl cluster join` has limits. */
export interface NodeAddress extends Dialling {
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
const file = text("the path of a file")

const clusterName = text("a name of 1 to 255 characters", (value) => value !== "" && value.length <= 255)
const sharedSecret = hiddenText("a text of at most 1,024 characters", (value) => value.length <= 1_024)

export const cluster = section({
  isFileOnly: true,
  explanation: `
    Several nodes that work as one broker. While listen, peers and discovery are empty, there is no cluster, unless
    "emqttd ctl cluster invite" has made one. Each node needs a different node.name.`,
  fields: {
    name: setting("name", "Cluster name", clusterName, "emqttd")`
      The name of the cluster, 1 to 255 characters. Nodes with another cluster name are rejected.`,
    listen: setting("listen", "Listen address", address, "")`
      The address at which other nodes reach this one: "host:port", "host" for port 4370, or "unix:/path". "" = port
      4370, on all addresses if there is a secret, otherwise on 127.0.0.1.`,
    advertise: setting("advertise", "Advertised address", address, "")`
      The address that other nodes are given, if it differs from listen: "host:port". "" = listen, or, if that is all
      addresses, the first address of this machine that is not loopback.`,
    peers: setting("peers", "Peers", wordList("addresses, as in 10.0.0.1:4370", isNodeAddress), [])`
      The addresses of some members of the cluster that this node joins: "host:port", or "host" for port 4370. They
      tell this node about the other members. The list may include this node. A member on another machine needs a
      secret or a token.`,
    discovery: setting(
      "discovery",
      "DNS name for discovery",
      text("a DNS name", (value) => /^(?:[\w.-]+(?::\d{1,5})?)?$/.test(value)),
      ""
    )`
      A DNS name whose addresses are members, queried regularly: "name:port" for A and AAAA records (such as a headless
      service of Kubernetes), or "_emqttd._tcp.name" for SRV records. "" = none.`,
    discoveryIntervalMillis: setting("discovery_interval", "Discovery interval", duration("1s", "1h"), "30s")`
      Time between two queries of discovery, and between two attempts to reach peers that are not members. {range}.`,
    secret: setting("secret", "Secret", sharedSecret, "", "live")`
      A secret that all members know, at most 1,024 characters. Nodes prove that they know it without sending it.
      Without a secret, only nodes of the same user on this machine can be members. Use secret_file if others can read
      this file.`,
    secretFile: setting("secret_file", "Secret file", file, "", "live")`
      A file with the secret that all nodes of the cluster share, in its first line. Use it instead of cluster.secret.

      If a second line has at least 16 characters, the node accepts that secret too. So you can change the secret node
      by node (docs/operate/cluster.md). A reload reads the file again.`,
    token: setting("token", "Invitation token", sharedSecret, "", "live")`
      The token that lets this node join a cluster. Get it from "emqttd ctl cluster invite". At its first start, the
      node trades it for the cluster's secret, which it keeps in its data directory. The token is ignored at later
      starts, and if secret or secret_file is set.`,
    tokenFile: setting("token_file", "Token file", file, "", "live")`
      A file with the token, instead of token. Later starts do not need the file.`,
    tls: setting("tls", "Use TLS", trueOrFalse, false)`
      TLS between the nodes. It must be the same on all of them. Each node presents a certificate, and the other one
      checks it with ca. SIGHUP reads the files again, for new links.`,
    certificate: setting("certificate", "Certificate", file, "", "live")`
      A PEM file with this node's certificate and its chain.`,
    key: setting("key", "Private key", file, "", "live")`
      A PEM file with the private key of the certificate.`,
    ca: setting("ca", "CA certificates", file, "", "live")`
      A PEM file with the CAs that sign the certificates of nodes.`,
    minority: setting("minority", "When in the minority", choice(["serve", "refuse"]), "serve", "uniform")`
      What happens while this node can reach no more than half of the nodes: "serve" (it continues, and synchronises
      later) or "refuse" (it accepts no new clients, and no changes of stored settings, users or access rules). The
      workers of a node count as one.`,
    replicatesStore: setting("replicate_store", "Replicate the store", trueOrFalse, true, "live", "uniform")`
      Keeps a synchronous replica of each SQLite store on another node, so that the loss of a machine costs no
      acknowledged message and no session. With false, the replica of this node is deleted, and it holds none.`,
    forgetAfterMillis: setting(
      "forget_after",
      "Time to remember a dead member",
      duration("1m", "3650d"),
      "1d",
      "uniform"
    )`
      How long the cluster remembers a dead member that has no store, and the deletion of a retained message or a ban
      that all members have got. {range}. A member with a store stays until you remove it, and so do the messages that wait for it.`,
    ownership: setting("ownership", "Session ownership", choice(["auto", "gossip", "database"]), "auto")`
      Who decides which node has a session. With "auto", PostgreSQL decides as soon as all nodes have their stores in
      one database, and otherwise the nodes agree by gossip (docs/reference/cluster.md). "gossip" keeps a node out of
      the shared tables. "database" adds it to them, even if it has no peers or does not know their members.`,
    adoptAfterMillis: setting(
      "adopt_after",
      "Time until sessions are adopted",
      duration("0s", "3650d", "never"),
      "1m",
      "uniform"
    )`
      When a member has been dead for this time, another member takes over its sessions and messages. {range}, or
      "never". It applies only to stores in PostgreSQL while gossip still decides about sessions. Once the database
      decides, a lost lease starts the adoption, and only "never" has an effect (docs/reference/cluster.md).`,
    maxMembers: setting("max_members", "Maximum members", integer(2, 10_000), 1_000)`
      Limit of members, dead ones included, {range}. A further node is rejected.`,
    probeIntervalMillis: setting("probe_interval", "Probe interval", duration("100ms", "1m"), "1s")`
      Time between two probes: each time the node checks whether one other member is alive. {range}.`,
    probeTimeoutMillis: setting("probe_timeout", "Time limit for a probe", duration("50ms", "1m"), "500ms")`
      If a probe has no response after this time, other members probe the same member. {range}.`,
    suspicionTimeoutMillis: setting(
      "suspicion_timeout",
      "Time limit for a suspected member",
      duration("500ms", "10m"),
      "5s",
      "uniform"
    )`
      If no member gets a response, the probed member is suspected. It counts as dead if it does not respond within this
      time, {range}. In large clusters the time is longer automatically.`,
    heartbeatIntervalMillis: setting("heartbeat_interval", "Heartbeat interval", duration("500ms", "1m"), "2s")`
      Time between two heartbeats on a link without other traffic, {range}. A link that is silent for five times as long
      is closed.`,
    connectTimeoutMillis: setting("connect_timeout", "Time limit for connecting", duration("500ms", "1m"), "5s")`
      Time limit for connecting to a node, including the handshake. {range}.`,
    maxHandshakesPerAddress: setting(
      "max_handshakes_per_address",
      "Maximum handshakes per address",
      integer(8, 512),
      64
    )`
      Unauthenticated connections allowed from one address (IPv6: from one /64 network), {range}. For a further one the
      broker closes the oldest, but not before half a second.`,
    maxBackoffMillis: setting("max_backoff", "Maximum back-off", duration("100ms", "1h"), "10s")`
      The longest pause between two attempts to reach a member. {range}.`,
    claimTimeoutMillis: setting("claim_timeout", "Time limit for a session claim", duration("100ms", "1m"), "5s")`
      How long a CONNECT waits for a session that is on another node. After this time the client gets "server
      unavailable", and connects again. {range}.`,
    takeoverTimeoutMillis: setting(
      "takeover_timeout",
      "Time limit for a takeover",
      duration("1s", "10m"),
      "10s",
      "uniform"
    )`
      A session moves to the node to which its client connects. If a step of this move makes no progress for this time,
      the session stays where it is, and the client gets "server unavailable". {range}.`,
    drainTimeoutMillis: setting("drain_timeout", "Time limit for draining", duration("0s", "5m"), "3s")`
      After SIGTERM and the end of its connections, a node waits in the cluster for at most this time. So its sessions
      can move to the nodes to which their clients reconnect. It ends earlier if all have moved. Afterwards, it
      finishes the moves that are under way, unless none of them ends for a second. {range}.`,
    restartTimeoutMillis: setting(
      "restart_timeout",
      "Time to wait for a restart",
      duration("0s", "1d"),
      "5m",
      "uniform"
    )`
      How long the clients of a stopped node wait for their sessions. While a node is stopped, a client whose session
      is on it gets "server unavailable" from the other nodes. After this time the client gets a new session. {range};
      "0s" = a new session at once. Only while gossip decides about sessions. The workers of a node wait for each other's sessions
      without a time limit. At the start, they keep their listeners closed for up to this time while one reads its store.`,
    waitAfterCrash: setting("wait_after_crash", "Wait after a crash", trueFalseOrAuto, "auto", "uniform")`
      Whether the clients of a node that has crashed or is cut off wait for their sessions. "auto" = for 30 s, or until
      another node has adopted its store in PostgreSQL. true = for restart_timeout. false = a new session at once.`,
    maxFrameBytes: setting("max_frame", "Maximum frame size", size("256KiB", "512MiB"), "8MiB", "uniform")`
      The largest frame accepted from another node, {range}. A larger one closes the link, but 8 MiB are always
      accepted, for uploaded CRLs. It must be larger than connection.max_packet_size.`,
    maxSendQueueBytes: setting("max_send_queue", "Maximum send queue", size("1MiB", "4GiB"), "64MiB")`
      Bytes that may wait for one node, {range}. Above half of it, QoS 0 messages for that node are dropped and counted.
      QoS 1 and 2 messages wait, and so do their publishers.`,
    forwardTimeoutMillis: setting("forward_timeout", "Time limit for forwarding", duration("100ms", "10m"), "5s")`
      A publisher gets its acknowledgement for a QoS 1 or 2 message when all nodes with subscribers have the message. If
      a node does not confirm it within this time, the message is stored for the durable sessions of that node, and the
      publisher gets its acknowledgement. That takes only about 0.3 s if the link is broken, and 0.5 s if the node
      confirms nothing. {range}.`,
    maxFacts: setting("max_facts", "Maximum connection records", integer(1, 10_000_000), 100_000)`
      While a member is absent, each node records where each client last connected. Above this number of records it
      drops the oldest. The returning member can then publish outdated wills, or revive ended sessions. {range}.`,
    maxDedupBlocks: setting("max_receipt_blocks", "Maximum deduplication blocks", integer(1, 10_000_000), 100_000)`
      While a member is absent, the node records which messages its sessions have received, in blocks of 256. Above this
      number it drops old blocks, and clients can later get duplicates. {range}.`,
    outboxMessages: setting("outbox_messages", "Maximum outbox messages", integer(0, 1_000_000_000), 0)`
      Messages stored for one node that does not respond, {range}; 0 = only outbox_size limits them. At most 100,000 of
      them, or 128 MiB, are also in memory. Without a store, all are in memory, and these are the default limits.`,
    outboxBytes: setting("outbox_size", "Maximum outbox size", size("0B", "64GiB"), "0B")`
      The size of the messages stored for one node, {range}. "0B" = the outboxes share a quarter of the space that the
      store may use, but each gets at least 128 MiB and at most 64 GiB.`,
    outboxWhenFull: setting(
      "outbox_when_full",
      "When the outbox is full",
      choice(["drop_oldest", "drop_newest"]),
      "drop_oldest"
    )`
      The message to drop when the outbox is full: "drop_oldest" or "drop_newest". It is one for the subscription with
      the most messages there. Drops are counted and logged.`
  }
})

export type ClusterSettings = typeof cluster.defaults

/** What the queue of a shared group takes beyond its own limit, in place of an outbox. */
export const groupOutbox = ({ outboxBytes, outboxMessages }: ClusterSettings) => ({
  messages: outboxMessages || 100_000,
  bytes: outboxBytes || 128 * 1024 * 1024
})

/** If this is false, no part of the cluster is started. A lone node in a shared database may have stores to adopt. */
export const isClustered = ({ discovery, listen, ownership, peers }: ClusterSettings): boolean =>
  listen !== "" || discovery !== "" || peers.length > 0 || ownership === "database"
