// The membership that a node keeps in its data directory after an invitation, and the settings that follow from it.
// The file, the environment and the flags win over it.
import { Result, Schema } from "effect"
import { existsSync } from "node:fs"
import * as path from "node:path"
import { createDataFolder, readDataFile, replaceDataFile, syncFolder } from "../base/platform/dataFiles.ts"
import { hostPort } from "../base/platform/hostPort.ts"
import { machineAddresses } from "../base/platform/network.ts"
import { keepPrivate } from "../base/platform/windows/accessLists.ts"
import { errorMessage } from "../base/std/errors.ts"
import type { Catalog } from "./Catalog.ts"
import { decodeSettings } from "./decodeSettings.ts"
import { hasSecret, isEverywhere, reachableAddresses } from "./nodeAddresses.ts"
import { cluster as clusterSection, isClustered, nodeAddressOf } from "./sections/cluster.ts"
import { nodeDefaults } from "./sections/node.ts"
import { fileSource, type SettingsSource } from "./SettingsSource.ts"
import { dataDirIn, engineSources } from "./storeEngine.ts"

export const KeptPeer = Schema.Struct({ name: Schema.String, address: Schema.String })
export type KeptPeer = typeof KeptPeer.Type

export const KeptMembership = Schema.Struct({
  /** While it is "new", the stores of workers may still have their former names. */
  state: Schema.Literals(["new", "member", "left"]),
  cluster: Schema.String,
  node: Schema.String,
  listen: Schema.String,
  advertise: Schema.String,
  /** The address of this machine on the network of the other members, or "". */
  host: Schema.String,
  peers: Schema.Array(KeptPeer),
  /** The address at which this node has reached its inviter. Behind NAT, the inviter may advertise another one. */
  inviter: Schema.optional(KeptPeer),
  /** The public id of the token with which this node has joined. */
  token_id: Schema.optional(Schema.String)
})
export type KeptMembership = typeof KeptMembership.Type

type FileName = "member.json" | "secret" | "invitations.json" | "claim"

export const membershipFile = (dataDir: string, name: FileName): string => path.resolve(dataDir, "membership", name)

/** The file is on disk when this returns. Only its owner can read it. */
export const writeMembershipFile = (dataDir: string, name: FileName, content: string): void => {
  const file = membershipFile(dataDir, name)
  const folder = path.dirname(file)
  if (!existsSync(folder)) {
    createDataFolder(folder)
    keepPrivate(folder, "directory")
    syncFolder(dataDir)
  }
  replaceDataFile(file, `${content}\n`)
  syncFolder(folder)
}

export const keepMembership = (dataDir: string, kept: KeptMembership): void =>
  writeMembershipFile(dataDir, "member.json", JSON.stringify(kept, null, 2))

/** Throws if the file is damaged. A user who may not enter the data directory finds no membership. */
export const readMembership = (dataDir: string): KeptMembership | undefined => {
  const file = membershipFile(dataDir, "member.json")
  const text = existsSync(path.dirname(file)) ? readDataFile(file) : undefined
  return text === undefined ? undefined : Schema.decodeUnknownSync(Schema.fromJsonString(KeptMembership))(text)
}

/** The sources that the operator has given, and the membership that completes them. */
export interface MembershipSources {
  readonly catalog: Catalog
  readonly given: ReadonlyArray<SettingsSource>
  readonly kept: KeptMembership | undefined
}

/** Reads the membership from the data directory that the sources name. Fails with a line for the operator. */
export const findMembership = (
  catalog: Catalog,
  given: ReadonlyArray<SettingsSource>
): Result.Result<MembershipSources, string> => {
  const dataDir = dataDirIn(given)
  return Result.try({
    try: () => ({ catalog, given, kept: readMembership(dataDir) }),
    catch: (error) =>
      `${membershipFile(dataDir, "member.json")}: ${errorMessage(error).replace(/\s+/g, " ")}. ` +
      "Repair the file, or remove it and join with a new invitation."
  })
}

/** Returns all sources of a node's settings. Later ones take precedence. */
export const allSources = (membership: MembershipSources): ReadonlyArray<SettingsSource> => [
  ...membership.given,
  ...engineSources(membership.given),
  ...keptSources(membership)
]

const keptSources = ({ catalog, given, kept }: MembershipSources): ReadonlyArray<SettingsSource> => {
  if (kept === undefined) return []
  const decoded = decodeSettings(catalog, given, { isPart: true })
  if (Result.isFailure(decoded)) return []
  const { cluster, node } = decoded.success
  const listen = cluster.listen || kept.listen
  const peers = [...kept.peers, ...kept.inviter ? [kept.inviter] : []].map(({ address }) => address)
  const isSingle = kept.state === "left" && !isClustered(cluster)
  const isComplete = hasSecret(cluster) && cluster.peers.length > 0
  // A value counts as given only if it differs from its default, because a file may spell all defaults out.
  const tree = {
    node: node.name === nodeDefaults.name ? { name: kept.node } : {},
    cluster: isSingle ? {} : {
      ...cluster.name === clusterSection.defaults.name && { name: kept.cluster },
      ...cluster.listen === "" && { listen },
      ...cluster.advertise === "" && { advertise: advertiseOf(kept, listen) },
      ...!hasSecret(cluster) && { secret_file: membershipFile(node.dataDir, "secret") },
      // The pasted line names only the inviter, which may be gone.
      ...!isComplete && { peers: [...new Set([...cluster.peers, ...peers])] }
    }
  }
  return [fileSource(membershipFile(node.dataDir, "member.json"), tree, new Map())]
}

/** The kept host gives way if the machine has got another address, but not if it has none yet. */
const advertiseOf = ({ advertise, host }: KeptMembership, listen: string): string => {
  const address = nodeAddressOf(listen)
  if (advertise !== "" || host === "" || address === undefined || !isEverywhere(address.host)) return advertise
  const isOwn = machineAddresses().includes(host) || reachableAddresses(address.host).length === 0
  return isOwn && address.port !== 0 ? hostPort(host, address.port) : ""
}
