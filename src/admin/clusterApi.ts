// The part of the management API for clusters. Api.ts includes it. This file has no server code.
import { Schema } from "effect"
import { HttpApiEndpoint, HttpApiGroup, HttpApiSchema } from "effect/http-api"
import { about } from "./about.ts"
import { Refused } from "../manage/faults.ts"

export const ClusterMember = Schema.Struct({
  name: Schema.String,
  status: Schema.Literals(["alive", "suspect", "dead", "left"]),
  /** The host:port at which other nodes reach this member. Empty until the member has sent it. */
  address: Schema.String,
  /** The time at which this node noticed the status, in milliseconds since 1970. */
  since: Schema.Finite,
  /** The start of the member, in milliseconds since 1970 by its own clock. */
  started: Schema.Finite,
  /** "self" marks the node that answers. */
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
  routes_digest: Schema.String
})

export const ClusterStatus = Schema.Struct({
  cluster: Schema.String,
  node: Schema.String,
  address: Schema.String,
  /** "left" means that an administrator made the node leave. It stays out of the cluster until it is told to join. */
  state: Schema.Literals(["member", "leaving", "left"]),
  /** The version of the program, and the versions of the cluster protocol that it supports. */
  program: Schema.String,
  protocol: Schema.Struct({ lowest: Schema.Int, highest: Schema.Int }),
  /** The number of valid secrets: 0 without a secret, 2 during a change of the secret. */
  secrets: Schema.Int,
  /** True if the node sees more than half of the members. */
  majority: Schema.Boolean,
  /** Says how the node behaves without a majority. "refuse" means that it accepts no new clients. */
  minority: Schema.Literals(["serve", "refuse"]),
  members: Schema.Array(ClusterMember),
  /**
   * Numbers of client ids: `held` have their session on this node, `known` are in its part of the directory, `moving`
   * are being moved.
   */
  sessions: Schema.Struct({ held: Schema.Int, known: Schema.Int, moving: Schema.Int }),
  /** The digest of the cluster's retained messages. Nodes that agree have the same digest. */
  retained_digest: Schema.String,
  /** Settings that differ between the living members although they should be equal. Each value lists its members. */
  different_settings: Schema.optionalKey(Schema.Array(Schema.Struct({
    key: Schema.String,
    values: Schema.Array(Schema.Struct({ value: Schema.String, nodes: Schema.Array(Schema.String) }))
  }))),
  /** Addresses that the node was told to connect to and cannot reach, with the reason. */
  unreachable: Schema.Array(Schema.Struct({ address: Schema.String, reason: Schema.String }))
})

export const ClusterJoined = Schema.Struct({ node: Schema.String })

export type ClusterMember = typeof ClusterMember.Type
export type ClusterStatus = typeof ClusterStatus.Type
export type ClusterJoined = typeof ClusterJoined.Type

export class ClusterApi extends HttpApiGroup.make("cluster").add(
  HttpApiEndpoint.get("status", "/", { success: ClusterStatus, error: Refused }).annotateMerge(
    about("Show the members of the cluster", "Answers with the state of each member as this node sees it.")
  ),
  HttpApiEndpoint.post("join", "/join", {
    payload: Schema.Struct({ address: Schema.String }),
    success: ClusterJoined,
    error: Refused
  }).annotateMerge(
    about("Join a cluster", "address is the host:port of any member. The answer comes when the link is up.")
  ),
  HttpApiEndpoint.post("leave", "/leave", {
    /**
     * Names of members that leave at the same time, such as other workers of the same node. No session moves to them.
     */
    payload: Schema.Struct({ not_to: Schema.Array(Schema.String) }),
    success: HttpApiSchema.NoContent,
    error: Refused
  }).annotateMerge(
    about(
      "Leave the cluster",
      "The node moves its sessions to the other members. not_to names members that get none, because they leave too."
    )
  ),
  HttpApiEndpoint.delete("remove", "/members/:name", {
    params: { name: Schema.String },
    success: HttpApiSchema.NoContent,
    error: Refused
  }).annotateMerge(about("Forget a dead member", "The member must not be alive."))
).prefix("/api/v1/cluster").annotateMerge(about("Cluster", "The nodes that work together.")) {}
