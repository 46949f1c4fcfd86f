// The endpoints for the members of a cluster.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { sumOf } from "../../base/std/collections.ts"
import { type All, alone, everyone, merged, Missing, notWithWorkers } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { Refused } from "../errors.ts"
import { Recoverable } from "./Recoverable.ts"

export const ClusterMember = Schema.Struct({
  name: Schema.String,
  status: Schema.Literals(["alive", "suspect", "dead", "left"]),
  /** The host:port at which other nodes reach this member. Empty until the member has sent it. */
  address: Schema.String,
  /** The time at which this node noticed the status, in milliseconds since 1970. */
  since: Schema.Finite,
  /** The start of the member, in milliseconds since 1970 by its own clock. */
  started: Schema.Finite,
  /** "self" marks the node that responds. */
  link: Schema.Literals(["self", "up", "down"]),
  /** The time at which the link went up or down. Null if there was no link yet, and for "self". */
  link_since: Schema.NullOr(Schema.Finite),
  /** The reason why the link is down. Empty if it is up. */
  link_fault: Schema.String,
  /** The versions of the member's program and of the protocol on the link. Empty and 0 without a link. */
  program: Schema.String,
  protocol: Schema.Int,
  /** QoS 1 and 2 messages that the member has not acknowledged to this node, including those in the outbox. */
  owed_messages: Schema.Int,
  owed_bytes: Schema.Int,
  /** Bytes that wait to be sent on the link. */
  queued_bytes: Schema.Int,
  /**
   * The number and the digest of the member's topic filters, as this node knows them. Nodes that agree have the same
   * digest. Empty if unknown.
   */
  routes: Schema.Int,
  routes_digest: Schema.String,
  /** The ID of the shared database that has the store of this linked member. */
  database: Schema.optionalKey(Schema.String),
  /** The node that serves the store of this failed member. The other fields then describe its recovery broker. */
  stand_in_on: Schema.optionalKey(Schema.String),
  /**
   * The replica of the member's store. Only "current" means that the store has two copies. "absent": the holder takes no
   * commits. "none": no member takes the replica. "off": the store needs none, or `cluster.replicate_store` is false. The
   * replica of a member without a link can also be "behind", or "unproven" if no running member knows.
   */
  replica: Schema.optionalKey(Schema.Struct({
    holder: Schema.String,
    state: Schema.Literals(["current", "catching_up", "copying", "absent", "none", "off", "behind", "unproven"]),
    /** What a removal of the absent member would recover. The queues of groups, bridges and rules count as sessions. */
    waiting: Schema.optionalKey(Schema.Struct({ sessions: Schema.Int, messages: Schema.Int }))
  }))
})

export const ClusterStatus = Schema.Struct({
  cluster: Schema.String,
  node: Schema.String,
  address: Schema.String,
  /** "left" means that an administrator made the node leave. It stays out of the cluster until it is told to join. */
  state: Schema.Literals(["member", "leaving", "left"]),
  /** The version of the program, and the versions of the cluster protocol that it accepts. */
  program: Schema.String,
  protocol: Schema.Struct({ lowest: Schema.Int, highest: Schema.Int }),
  /**
   * The version of the cluster. It rises to `protocol.highest` when no member holds it back. Such a member has last
   * spoken a lower version, or its version is unknown.
   */
  version: Schema.optionalKey(Schema.Struct({ number: Schema.Int, held_back_by: Schema.Array(Schema.String) })),
  /** The number of valid secrets: 0 without a secret, 2 during a change of the secret. */
  secrets: Schema.Int,
  /** True if the node sees more than half of the nodes. The workers of a node count as one. */
  majority: Schema.Boolean,
  /** Says how the node behaves without a majority. "refuse" means that it accepts no new clients. */
  minority: Schema.Literals(["serve", "refuse"]),
  members: Schema.Array(ClusterMember),
  /** Names the ownership in force. It is "gossip" until all members have their stores in one database. */
  ownership: Schema.optionalKey(Schema.Literals(["gossip", "database"])),
  /** It is "database" if this node is a member in a shared database. */
  configured_ownership: Schema.optionalKey(Schema.Literals(["gossip", "database"])),
  /**
   * Numbers of client ids: `held` have their session on this node, and `moving` are being moved. `known` is the same as
   * `held`.
   */
  sessions: Schema.Struct({ held: Schema.Int, known: Schema.Int, moving: Schema.Int }),
  /** The digest of the cluster's retained messages. Nodes that agree have the same digest. */
  retained_digest: Schema.String,
  /** Settings that differ between the living members although they should be equal. Each value lists its members. */
  different_settings: Schema.optionalKey(Schema.Array(Schema.Struct({
    key: Schema.String,
    values: Schema.Array(Schema.Struct({ value: Schema.String, nodes: Schema.Array(Schema.String) }))
  }))),
  /** Nodes without a link because they or this node are foreign, with the remedy. */
  refused: Schema.optionalKey(Schema.Array(Missing)),
  /** Addresses that the node was told to connect to and cannot reach, with the reason. */
  unreachable: Schema.Array(Schema.Struct({ address: Schema.String, reason: Schema.String }))
})

export const ClusterJoined = Schema.Struct({ node: Schema.String })

const keptFields = {
  /** The messages that are kept for the dead members, and their size. One for two workers counts twice. */
  messages: Schema.Int,
  bytes: Schema.Int,
  /** How many of them go to the sessions in a replica, or have gone to subscriptions that match now. */
  delivered: Schema.Int
}

export const KeptMessages = Schema.Struct({
  ...keptFields,
  /** True if the delivery has ended. */
  is_done: Schema.Boolean,
  /** The persistent sessions on the dead members, if this member knows them. */
  sessions: Schema.optionalKey(Schema.Struct({ count: Schema.Int, client_ids: Schema.Array(Schema.String) }))
})

const Removal = Schema.Struct({
  /** True: the sessions that match now get the messages first. */
  deliver: Schema.optionalKey(Schema.Boolean),
  /** True: its replica is deleted instead of adopted, and an absent holder does not prevent the removal. */
  discard: Schema.optionalKey(Schema.Boolean),
  /** True: the response only counts the messages, and nothing changes. */
  dry_run: Schema.optionalKey(Schema.Boolean)
})

const KindOutcome = Schema.Struct({
  /** A kind of state, as in the status of the store. */
  kind: Schema.String,
  /** Sessions, messages or records. Null if only the dead member knows the number. */
  count: Schema.NullOr(Schema.Int),
  /** True if it is lost together with the store of its node. */
  lost: Schema.Boolean,
  reason: Schema.String
})

const leaveFields = {
  /** Members that get nothing because they leave too, such as other workers of the same node. */
  not_to: Schema.Array(Schema.String),
  /** True: the node leaves even if some state cannot move. */
  force: Schema.optionalKey(Schema.Boolean)
}

const LeavePlan = Schema.Struct({
  kinds: Schema.Array(KindOutcome),
  /** The state that the last leave of this process has not moved. */
  left_behind: Schema.Array(KindOutcome),
  /** Records that never move, and that do not prevent a leave. */
  local: Schema.Array(KindOutcome)
})

const MembersRemoved = Schema.Struct({
  members: Schema.Array(Schema.String),
  ...keptFields,
  /** The share of each living member. */
  nodes: Schema.Array(Schema.Struct({ node: Schema.String, ...keptFields })),
  /** Living members that have not responded. Their messages are not counted. */
  missing: Schema.Array(Missing),
  kinds: Schema.Array(KindOutcome),
  /** The members whose replicas are adopted. That can outlast the request, and the list of adoptions shows its end. */
  replicas: Schema.Array(Recoverable),
  /** The persistent sessions of the other members, with up to 1,000 names for each. Null if no member knows them. */
  lost_sessions: Schema.Struct({ count: Schema.NullOr(Schema.Int), client_ids: Schema.Array(Schema.String) })
})

const AdoptionStatus = Schema.Struct({
  member: Schema.String,
  store: Schema.String,
  /** The member that runs the recovery broker. */
  host: Schema.String,
  /** "interrupted": the host is absent. The adoption goes on when it returns. */
  state: Schema.Literals(["running", "interrupted", "done", "failed"]),
  /** What the adoption waits for, or why it has failed. */
  problem: Schema.String,
  /** In milliseconds since 1970. */
  began: Schema.Finite
})

export type KeptMessages = typeof KeptMessages.Type
export type KindOutcome = typeof KindOutcome.Type
export type Removal = typeof Removal.Type
export type MembersRemoved = typeof MembersRemoved.Type
export type ClusterMember = typeof ClusterMember.Type
export type ClusterStatus = typeof ClusterStatus.Type

/** The link to a member is up if every worker has a link to that member. A worker needs no link to itself. */
const combinedMember = (all: All<ClusterMember>): ClusterMember => {
  const down = all.find(({ link }) => link === "down")
  return {
    ...all[0],
    ...(down === undefined
      ? all.some(({ link }) => link === "self") ? { link: "self" as const, link_since: null } : {}
      : { link: "down" as const, link_since: down.link_since, link_fault: down.link_fault }),
    owed_messages: sumOf(all, ({ owed_messages }) => owed_messages),
    owed_bytes: sumOf(all, ({ owed_bytes }) => owed_bytes),
    queued_bytes: sumOf(all, ({ queued_bytes }) => queued_bytes)
  }
}

export const combinedCluster = (all: All<ClusterStatus>): ClusterStatus => {
  const members = Map.groupBy(all.flatMap(({ members }) => members), ({ name }) => name)
  const unreachable = new Map(all.flatMap(({ unreachable }) => unreachable.map((one) => [one.address, one])))
  return {
    ...all[0],
    state: all.find(({ state }) => state !== "member")?.state ?? "member",
    majority: all.every(({ majority }) => majority),
    members: [...members.values()].flatMap(([first, ...rest]) =>
      first === undefined ? [] : combinedMember([first, ...rest])
    ),
    sessions: {
      held: sumOf(all, ({ sessions }) => sessions.held),
      known: sumOf(all, ({ sessions }) => sessions.known),
      moving: sumOf(all, ({ sessions }) => sessions.moving)
    },
    refused: [...new Map(all.flatMap(({ refused = [] }) => refused.map((one) => [one.node, one]))).values()],
    unreachable: [...unreachable.values()]
  }
}

export const ClusterApi = group("cluster", {
  prefix: "/api/v1/cluster",
  summary: "Cluster",
  description: "The nodes that work together."
}, [
  HttpApiEndpoint.get("status", "/", { success: ClusterStatus, error: Refused }).pipe(declared({
    summary: "Show the members of the cluster",
    description: "Returns the state of each member as this node sees it.",
    combining: merged("workers", combinedCluster)
  })),
  HttpApiEndpoint.post("join", "/join", {
    payload: Schema.Struct({ address: Schema.String }),
    success: ClusterJoined,
    error: Refused
  }).pipe(declared({
    summary: "Join a cluster",
    description: "address is the host:port of any member. The response comes when the link is up.",
    waits: { seconds: 20, for: "the other nodes" },
    combining: everyone("workers")
  })),
  HttpApiEndpoint.post("leave", "/leave", {
    // The socket ignores unknown fields, and a request for a dry run must not make the node leave.
    payload: Schema.Struct({ ...leaveFields, dry_run: Schema.optionalKey(Schema.Literal(false)) }),
    error: Refused
  }).pipe(declared({
    summary: "Leave the cluster",
    description:
      "The node moves all its state to the other members, except those in not_to. If some of it cannot move, the node stays a member, unless force is true. After 8 s the response is 409, and the leave goes on.",
    waits: { seconds: 20, for: "the other nodes" },
    combining: notWithWorkers("emqttd ctl cluster leave")
  })),
  HttpApiEndpoint.post("planLeave", "/leave/plan", {
    payload: Schema.Struct(leaveFields),
    success: LeavePlan,
    error: Refused
  }).pipe(declared({
    summary: "List what a leave would move and lose",
    description: "Nothing changes. left_behind has the result of the last leave.",
    unaudited: "it changes nothing",
    combining: notWithWorkers("emqttd ctl cluster leave")
  })),
  HttpApiEndpoint.delete("remove", "/members/:name", { params: { name: Schema.String }, error: Refused }).pipe(
    declared({
      summary: "Remove a dead member",
      description:
        "The member must not be alive. Its replica is adopted. Without one, all nodes drop the messages that they keep for it.",
      waits: { seconds: 60, for: "the other nodes" },
      combining: alone
    })
  ),
  HttpApiEndpoint.post("removeAndReport", "/members/:name/remove", {
    params: { name: Schema.String },
    payload: Removal,
    success: MembersRemoved,
    error: Refused
  }).pipe(declared({
    summary: "Remove a dead member, and report what is recovered and lost",
    description:
      "Its replica is adopted, unless discard is true. Without a replica, deliver gives the messages that are kept for it to the sessions that match now. The name of a node stands for all its workers.",
    waits: { seconds: 60, for: "the other nodes" },
    combining: alone
  })),
  HttpApiEndpoint.post("adopt", "/adoptions", {
    payload: Schema.Struct({ directory: Schema.String, dry_run: Schema.optionalKey(Schema.Boolean) }),
    success: Schema.Struct({ stores: Schema.Array(Recoverable) }),
    error: Refused
  }).pipe(declared({
    summary: "Adopt the data directory of a dead node",
    description:
      "directory is on the machine of the node that responds. The response comes when the adoption has begun, and the list of adoptions shows its outcome.",
    waits: { seconds: 60, for: "the stores and the other nodes" },
    combining: alone
  })),
  HttpApiEndpoint.get("adoptions", "/adoptions", {
    success: Schema.Struct({ adoptions: Schema.Array(AdoptionStatus) }),
    error: Refused
  }).pipe(declared({
    summary: "List the adoptions of SQLite stores",
    description: "All nodes have the same list. The latest adoption comes last.",
    combining: alone
  })),
  HttpApiEndpoint.post("kept", "/kept", {
    payload: Schema.Struct({ members: Schema.Array(Schema.String), deliver: Schema.Boolean }),
    success: KeptMessages,
    error: Refused
  }).pipe(declared({
    summary: "Count or deliver the messages that one member keeps for dead ones",
    description: "Members ask each other this during a removal. Repeat the request until is_done is true.",
    unaudited: "it is a step of a removal, which has its entry",
    combining: alone
  }))
])
