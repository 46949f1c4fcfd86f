// The interface through which the parts of the cluster (membership, routes, forwarder, index, replicas) exchange
// frames with other nodes. Links.ts implements it over TCP, and test/cluster/MemoryBus.ts in memory. Plain code, called
// in the cluster's turns. Other turns only read `peers` and `self`.
// Invariants: while a link is up, frames to one peer arrive once and in order. Only frames of links and membership may
// overtake others. After a broken link, parts get `linkDown` and then `linkUp`, and no earlier frame arrives after
// that.

/**
 * The byte after the length of a frame. Each kind belongs to one part. A peer ignores unknown kinds, so that versions
 * can mix.
 */
export const FrameKind = {
  /** Links.ts: handshake, credit, heartbeat. 0x00 to 0x0f */
  Hello: 0x00,
  Challenge: 0x01,
  Proof: 0x02,
  Welcome: 0x03,
  Refused: 0x04,
  Credit: 0x05,
  /** Contains other frames, encrypted. */
  Sealed: 0x06,
  /** Takes the place of Hello if a new node presents a token (invitation.ts). */
  Invited: 0x07,
  /** JoinGuard.ts */
  Standing: 0x0b,
  /** ClusterVersion.ts */
  Version: 0x0c,
  /** Membership. 0x10 to 0x1f */
  Probe: 0x10,
  ProbeAck: 0x11,
  ProbeRequest: 0x12,
  MemberState: 0x13,
  Leaving: 0x14,
  /** Routes. 0x20 to 0x2f */
  RoutesDelta: 0x20,
  RoutesDigest: 0x21,
  RoutesRequest: 0x22,
  RoutesWhole: 0x23,
  /** Forwarder. 0x30 to 0x3f */
  Messages: 0x30,
  MessagesAck: 0x31,
  ForwardPosition: 0x32,
  SessionGaps: 0x33,
  Gaps: 0x34,
  AllGapsReported: 0x35,
  GapsFilled: 0x36,
  EarlyCopy: 0x37,
  /** The sender leaves the cluster, and takes no message after this position. */
  LastPosition: 0x38,
  /** Messages for absent nodes. 0x90 to 0x97 */
  Holders: 0x90,
  Backlog: 0x91,
  /** The sender's hybrid clock, after it has stamped a message for an absent node. */
  Stamp: 0x96,
  /** BacklogMerge.ts: empty when the sender begins to pull; at the end, the position from which the stream goes on. */
  Pulling: 0x97,
  /** Outages of a store. 0xa8 to 0xaf */
  StoreState: 0xa8,
  MessagesProgress: 0xa9,
  Overtake: 0xaa,
  OvertakeResponse: 0xab,
  /** QueueRelay.ts: the queues of shared groups. 0xb8 to 0xbf */
  GroupOffer: 0xb9,
  GroupGrant: 0xba,
  GroupLoad: 0xbb,
  /** Moves of sessions. 0x40 to 0x5f */
  SessionPart: 0x43,
  SessionTaken: 0x44,
  Barrier: 0x48,
  BarrierPassed: 0x49,
  SessionEnded: 0x4d,
  Offer: 0x4e,
  OfferRefused: 0x4f,
  Closing: 0x50,
  LateRefused: 0x51,
  AskBarrier: 0x52,
  Unsettled: 0x53,
  Connections: 0x54,
  ConnectionsQuestion: 0x55,
  ConnectionsResponse: 0x56,
  Wills: 0x57,
  /** Polls.ts */
  Poll: 0x5d,
  Votes: 0x5e,
  /** The store has room for more parts of a long queue. */
  SessionRoom: 0x5f,
  /** Retained and other replicas. 0x60 to 0x6f */
  RetainedDelta: 0x60,
  RetainedDigest: 0x61,
  RetainedRequest: 0x62,
  RecordDelta: 0x68,
  RecordDigest: 0x69,
  RecordRequest: 0x6a,
  Time: 0x6b,
  /** Introductions.ts: version and description of a node. 0x70 to 0x7f */
  Introduction: 0x70,
  /** ApiRequests.ts: requests of the management API */
  ApiRequest: 0x71,
  ApiResponse: 0x72,
  ApiCancel: 0x73,
  /** BridgePlacement.ts: the bridges of a node */
  Bridges: 0x74,
  /** StreamRequests.ts: readers of streams. 0xb0 to 0xb7 */
  StreamRequest: 0xb0,
  StreamResponse: 0xb1,
  StreamCancel: 0xb2,
  /** Sessions during a restart. 0x88 to 0x8f */
  /** AwaitedMembers.ts: the members that have stopped */
  Stopped: 0x8e,
  /** SessionIndex.ts */
  Index: 0x8f,
  /** DelayedHandOver.ts: the delayed messages of a node that leaves. 0xc8 to 0xcf */
  DelayedChunk: 0xc9,
  DelayedAck: 0xca,
  /** OwnerCounts.ts: quotas. 0xd0 to 0xd7 */
  OwnerCounts: 0xd0,
  /** PeerRequests.ts: requests with a name. 0xd8 to 0xdf */
  Request: 0xd9,
  Response: 0xda,
  RequestCancel: 0xdb,
  RequestError: 0xdc,
  /** StoreReplicas.ts. 0xe0 to 0xe7 */
  ReplicaReport: 0xe0,
  ReplicaOffer: 0xe1,
  ReplicaAccept: 0xe2,
  ReplicaPiece: 0xe3,
  ReplicaAck: 0xe4,
  ReplicaEnd: 0xe5,
  ReplicaRelease: 0xe6,
  /** Orders to give a session away. 0x80 to 0x87 */
  OwnerOrder: 0x80,
  OwnerRefused: 0x81,
  /** The receiver checks the rows of these client ids. */
  OwnerChanged: 0x82
} as const
export type FrameKind = (typeof FrameKind)[keyof typeof FrameKind]

export interface Peer {
  /** The node name, unique in the cluster. */
  readonly name: string
  /** The start time of the node in ms since 1970. It is greater after each restart. */
  readonly epoch: number
  /** The protocol version that both nodes have agreed on. */
  readonly version: number
}

export interface Bus {
  readonly self: Peer
  /** The peers whose link is up. */
  readonly peers: ReadonlyMap<string, Peer>
  /**
   * May be called in any turn of the scheduler. Copies the body. Returns false if there is no link or its queue is
   * full. If data must not be lost, the caller has to keep it until it is acknowledged.
   */
  send(peer: string, kind: FrameKind, body: Uint8Array): boolean
  /**
   * True if there is no open link, or its send queue is more than half full. A part with much data must wait for
   * `writable`.
   */
  isCongested(peer: string): boolean
  /**
   * The last time at which the link has carried at least the minimum rate, in either direction. Heartbeats and gossip
   * are less than that. Undefined if it has not, or if there is no link.
   */
  movedAt?(peer: string): number | undefined
}

/** A part of the cluster. It gets the frames of the kinds that it has registered. */
export interface BusPart {
  readonly kinds?: ReadonlyArray<FrameKind>
  linkUp?(peer: Peer): void
  linkDown?(peer: Peer): void
  /**
   * The body is a view of the read buffer and only valid during this call. Throw only for bytes that no version of
   * emqttd sends, because that closes the link.
   */
  receive?(peer: Peer, kind: FrameKind, body: Buffer): void
  /** Called when the queue to this peer has space again. */
  writable?(peer: Peer): void
  /** Called every 100 to 200 ms with the time in ms since 1970. */
  tick?(now: number): void
}

/** The members of the cluster, with or without a link. Membership owns this data. */
export type MemberStatus = "alive" | "suspect" | "dead" | "left"

export type MemberChange = MemberStatus | "forgotten"

export interface Members {
  readonly self: string
  /** The status of a member. Undefined if it has left or was forgotten. */
  status(name: string): MemberStatus | undefined
  /**
   * The names of all members that are alive or suspect, this node included, in sorted order. Rendezvous hashing uses
   * them.
   */
  readonly present: ReadonlyArray<string>
}

/** Called in the cluster's turn, after `Members` has changed. */
export interface MembersListener {
  memberChanged(name: string, status: MemberChange): void
}

/** Passes each frame to the one part that handles its kind, and all other calls to every part. */
export class Parts implements BusPart {
  private all: Array<BusPart> = []
  private readonly byKind: Array<BusPart | undefined> = []

  /** Parts get changes of links and ticks in the order in which they were added. */
  add(part: BusPart): void {
    for (const kind of part.kinds ?? []) {
      if (this.byKind[kind] !== undefined) throw new Error(`two parts for frames of kind ${kind}`)
      this.byKind[kind] = part
    }
    this.all.push(part)
  }

  remove(part: BusPart): void {
    for (const kind of part.kinds ?? []) this.byKind[kind] = undefined
    this.all = this.all.filter((other) => other !== part)
  }

  linkUp(peer: Peer): void {
    for (const part of this.all) part.linkUp?.(peer)
  }

  linkDown(peer: Peer): void {
    for (const part of this.all) part.linkDown?.(peer)
  }

  receive(peer: Peer, kind: FrameKind, body: Buffer): void {
    this.byKind[kind]?.receive?.(peer, kind, body)
  }

  writable(peer: Peer): void {
    for (const part of this.all) part.writable?.(peer)
  }

  tick(now: number): void {
    for (const part of this.all) part.tick?.(now)
  }
}
