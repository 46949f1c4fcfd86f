// How two nodes authenticate each other: by mutual challenge-response, with the frames Hello, Challenge, Proof and
// Welcome, or Refused. Each node proves that it knows the secret. The proof is an HMAC-SHA256 over the data of both
// nodes: versions, names and nonces. The secret itself is never sent. Pure.
// Invariant: a node trusts nothing from the other node before it has checked the proof. A proof is valid for one role
// in one handshake.
import { createHmac, timingSafeEqual } from "node:crypto"
import type { Peer } from "../Bus.ts"
import { BodyReader, BodyWriter } from "../frameBody.ts"
import * as Layout from "../Layout.ts"

export interface Versions {
  readonly lowest: number
  readonly highest: number
}

/** The versions of the protocol between nodes. A cluster with the highest one refuses the others (ClusterVersion.ts). */
export const versionsSpoken: Versions = { lowest: 2, highest: 3 }

export const nonceBytes = 32
const instanceBytes = 16
const proofBytes = 32
const magic = "EMQC"

/** Number of secrets that are valid at the same time: the old and the new one during a change. */
export const maxSecrets = 2

/** Limit for each frame of a handshake, in bytes. */
export const longestHandshakeFrame = 4096

/** These bytes come first in every version of the protocol. */
export const leadingVersions = Layout.make<Versions>((from) => {
  if (from.take(magic.length).toString("latin1") !== magic) throw new RangeError("not a Hello of a node")
  return { lowest: from.uint16(), highest: from.uint16() }
}, (to, { highest, lowest }) => to.raw(Buffer.from(magic)).uint16(lowest).uint16(highest))

/** The body of Hello, and the first part of Challenge. */
export const Identity = Layout.struct({
  versions: leadingVersions,
  cluster: Layout.text,
  name: Layout.text,
  epoch: Layout.uint64,
  /** 16 random bytes of this process. They distinguish a node from another one with the same name. */
  instance: Layout.bytes(instanceBytes),
  nonce: Layout.bytes(nonceBytes),
  /** Number of bytes that the node accepts before it confirms that it has handled them. */
  window: Layout.uint32,
  /** The version of the node's program. "" if unknown. */
  program: Layout.shortText(64),
  /** True if TLS or a Unix socket protects the connection, from this node's point of view. */
  isProtected: Layout.flag,
  /**
   * The file with the secret that this node has created, for other nodes on the machine. "" if a secret is configured.
   */
  secretFile: Layout.text,
  /** The id of the shared database in which the node has its lease. "" without one. */
  database: Layout.text,
  /** Says where the data of the node comes from (JoinGuard.ts). "" among the workers of a single node. */
  standing: Layout.text,
  /** The version of the node's cluster (ClusterVersion.ts). Version 2 of the protocol lacks this field. */
  clusterVersion: Layout.optional(Layout.uint16, 0),
  /** The member that an initiator dials, if it knows one. A recovery broker shares the port of its host. */
  wanted: Layout.optional(Layout.text, ""),
  /** Says which store the node has (`LinkGate`). */
  store: Layout.optional(Layout.text, "")
})
export type Identity = Layout.Type<typeof Identity>

export const identityBody = (identity: Identity): Buffer => Buffer.from(Identity.write(identity))

/** Why a node is rejected. The number is sent to the node, and the log shows a text. */
export const Refusal = {
  Version: 1,
  Cluster: 2,
  Secret: 3,
  Name: 4,
  Full: 5,
  Myself: 6,
  /** There is already a link to this node. */
  Twice: 7,
  Malformed: 8,
  Leaving: 9,
  Adopted: 10,
  Ownership: 11,
  Database: 12,
  Foreign: 13,
  StoreAdopted: 14,
  Adopting: 15,
  /** The detail is the epoch that the next start has to exceed. */
  Outdated: 16
} as const
export type Refusal = (typeof Refusal)[keyof typeof Refusal]

export const isOfGate = (code: number): boolean =>
  code === Refusal.StoreAdopted || code === Refusal.Adopting || code === Refusal.Outdated

/** These make the refused node or its operator act, so they must come from a node that knows the secret. */
export const needsProof = (code: number): boolean => code === Refusal.Foreign || isOfGate(code)

const reasons: { readonly [code: number]: string } = {
  [Refusal.Version]: "no common version of the protocol between nodes",
  [Refusal.Cluster]: "different cluster.name",
  [Refusal.Secret]: "different cluster secret",
  [Refusal.Name]: "the cluster already has a node with this node.name",
  [Refusal.Full]: "cluster.max_members is reached",
  [Refusal.Myself]: "it is this node itself",
  [Refusal.Twice]: "there is already a link",
  [Refusal.Malformed]: "it does not speak the protocol between nodes",
  [Refusal.Leaving]: "the node is leaving the cluster",
  [Refusal.Adopted]: "another member has adopted the sessions of the node, so it has to be restarted",
  [Refusal.Ownership]: "only one of the nodes uses a shared database",
  [Refusal.Database]: "store.url names another database",
  [Refusal.Foreign]: "foreign node",
  [Refusal.StoreAdopted]: "the cluster has adopted the store of the node",
  [Refusal.Adopting]: "the node has to wait for the adoption of its former store",
  [Refusal.Outdated]: "the node has started before the recovery broker of its former store"
}

export const reasonOf = (code: number): string => reasons[code] ?? `reason ${code}`

/** Is sent with the code. */
export const detailOf = (code: Refusal): string =>
  code === Refusal.Ownership ? "each node needs the same store.url, and no cluster.ownership = gossip" : ""

export interface Challenge {
  readonly identity: Identity
  /** The part of the body that the proofs cover. */
  readonly said: Buffer
  /** One proof for each valid secret of the acceptor, in its order. */
  readonly proofs: ReadonlyArray<Buffer>
}

/** The identity has its length before it, so that a later version can add fields. */
export const challengeBody = (said: Buffer, proofs: ReadonlyArray<Buffer>): Buffer => {
  const writer = new BodyWriter(512).data(said)
  for (const proof of proofs) writer.raw(proof)
  return Buffer.from(writer.written())
}

export const readChallenge = (body: Buffer): Challenge => {
  const reader = new BodyReader(body)
  const said = reader.data()
  const proofs = [Buffer.from(reader.take(proofBytes))]
  while (proofs.length < maxSecrets && reader.left >= proofBytes) proofs.push(Buffer.from(reader.take(proofBytes)))
  return { said, identity: Identity.read(said), proofs }
}

export type Role = "acceptor" | "initiator"

const digestOf = (secret: string, purpose: string, hello: Buffer, response: Buffer): Buffer => {
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(hello.length, 0)
  lengths.writeUInt32BE(response.length, 4)
  return createHmac("sha256", secret).update(`emqttd cluster ${purpose}\0`).update(lengths).update(hello)
    .update(response).digest()
}

/** `hello` and `response` are the identities of both nodes, as bytes. */
export const proofOf = (secret: string, role: Role, hello: Buffer, response: Buffer): Buffer =>
  digestOf(secret, role, hello, response)

/**
 * After the handshake, the node with this role encrypts its frames with this key. It differs for each link, because it
 * depends on both nonces.
 */
export const sealingKeyOf = (secret: string, role: Role, hello: Buffer, response: Buffer): Buffer =>
  digestOf(secret, `${role} key`, hello, response)

export const isProof = (received: Buffer, expected: Buffer): boolean =>
  received.length === expected.length && timingSafeEqual(received, expected)

/** The highest version that both nodes support. Undefined if there is none. */
export const agreedVersion = (ours: Versions, theirs: Versions): number | undefined => {
  const highest = Math.min(ours.highest, theirs.highest)
  return highest >= Math.max(ours.lowest, theirs.lowest) ? highest : undefined
}

export const versionsText = ({ highest, lowest }: Versions): string =>
  lowest === highest ? `${lowest}` : `${lowest} to ${highest}`

/** Returns a reason to reject the other node that is visible before any proof. */
export const firstSight = (ours: Identity, theirs: Identity): Refusal | undefined => {
  if (ours.cluster !== theirs.cluster) return Refusal.Cluster
  if (ours.name !== theirs.name) return undefined
  return ours.instance.equals(theirs.instance) ? Refusal.Myself : Refusal.Name
}

export const peerOf = (ours: Identity, theirs: Identity): Peer => ({
  name: theirs.name,
  epoch: theirs.epoch,
  version: agreedVersion(ours.versions, theirs.versions) ?? ours.versions.highest
})

/** A node that refuses another one sends no Proof. This shows that it knows the secret, but opens no link. */
export const refusalProofOf = (secret: string, detail: string, hello: Buffer, response: Buffer): Buffer =>
  digestOf(secret, `refusal ${detail}`, hello, response)

export const refusedBody = (code: Refusal, detail: string, proof: Buffer = Buffer.alloc(0)): Buffer =>
  Buffer.from(new BodyWriter(64).uint8(code).text(detail).raw(proof).written())

export const readRefused = (
  body: Buffer
): { readonly code: number; readonly detail: string; readonly proof: Buffer } => {
  const reader = new BodyReader(body)
  return { code: reader.uint8(), detail: reader.text(), proof: reader.take(reader.left) }
}
