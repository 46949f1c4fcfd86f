// Decides whether a node or worker with a store in PostgreSQL becomes a member in the shared database. Pure. The start
// and all commands use it, so they find the same store. A member still uses gossip until all others are members too
// (cluster/sessions/database/DatabaseOwnership.ts).
// Invariant: brokers that have only a database in common never share a table of members, where they would adopt each
// other's stores.
import { isMember } from "../../config/clusterErrors.ts"
import { isOnNetwork, nodeNameOf } from "../../config/nodeAddresses.ts"
import type { Settings } from "../../config/Settings.ts"
import { defaultSchema, schemaOf } from "../../config/storeUrl.ts"
import { nodeOfWorker, schemaOfNode } from "../../config/workerSettings.ts"

export interface ListedMember {
  readonly name: string
  readonly schema: string
}

/** What a database has for one `cluster.name` and the schema in one `store.url`. */
export interface Survey {
  readonly members: ReadonlyArray<ListedMember>
  /** The store in that schema, if there is one and it has never belonged to a member. */
  readonly unlisted: UnlistedStore | undefined
  /** Why this user cannot use the shared tables. */
  readonly obstacle: string | undefined
}

export interface UnlistedStore {
  /** Its name in a cluster with gossip. Undefined for the store of a single node. */
  readonly name: string | undefined
  /** The members of that cluster whose stores are in PostgreSQL. */
  readonly peers: ReadonlyArray<ListedMember>
}

export type Choice =
  /** `hasGossiped`: its store comes from a cluster with gossip, and is not in the table of members yet. */
  | { readonly _tag: "Member"; readonly hasGossiped: boolean }
  /** It uses the schema in `store.url`. `reason` says why that is so for a node of a cluster. */
  | { readonly _tag: "Apart"; readonly reason?: string }
  /** It must not start, because it would leave its store behind or take that of another node. */
  | { readonly _tag: "Refused"; readonly reason: string }

const apart: Choice = { _tag: "Apart" }
const member: Choice = { _tag: "Member", hasGossiped: false }

/** `cluster.ownership = "database"` needs no survey. */
export const chooseOwnership = (settings: Settings, survey: Survey): Choice => {
  const view = viewOf(settings, survey)
  if (settings.cluster.ownership === "gossip") {
    return view.own === undefined || view.own.schema === view.schema ? apart : {
      _tag: "Refused",
      reason: `its store is the schema ${view.own.schema}. Remove cluster.ownership = "gossip"`
    }
  }
  const choice = isMember(settings) ? ofMember(view, survey) : ofSingleNode(view, survey)
  return choice._tag === "Apart" ? requireOwnStore(view, survey) ?? choice : choice
}

type View = ReturnType<typeof viewOf>

const viewOf = (settings: Settings, { members, unlisted }: Survey) => {
  const [name, schema, ofNode] = [nodeNameOf(settings), schemaOf(settings.store.url), schemaOfNode(settings)]
  const node = settings.node.worker > 0 ? nodeOfWorker(name) : name
  const hasPeers = isOnNetwork(settings)
  const hasSchema = ofNode !== defaultSchema
  // Nodes without peers usually have the default name, so only `?schema=` tells them apart.
  const isAtUrl = (one: ListedMember) =>
    !hasSchema || one.schema === ofNode || one.schema.startsWith(`${ofNode}_worker_`)
  const isFellowWorker = (one: ListedMember) => nodeOfWorker(one.name) === node && isAtUrl(one)
  const isOfNode = (one: ListedMember) => isFellowWorker(one) || (one.name === node && isAtUrl(one))
  // Then a member with this name and another store belongs to another cluster.
  const hasOwnStore = unlisted !== undefined && (!hasPeers || unlisted.name === name)
  const own = members.find((one) =>
    one.name === name && (one.schema === schema || (!hasOwnStore && (hasPeers || !hasSchema)))
  )
  return { schema, own, isFellowWorker, isOfNode, hasPeers, hasSchema, cluster: settings.cluster.name }
}

/** A node that had workers stays a member, because it has to adopt their stores. */
const ofSingleNode = ({ isOfNode }: View, { members, unlisted }: Survey): Choice =>
  unlisted === undefined && members.length > 0 && members.every(isOfNode) ? member : apart

const ofMember = ({ cluster, hasPeers, hasSchema, isFellowWorker, isOfNode, own }: View, survey: Survey): Choice => {
  const { members, obstacle, unlisted } = survey
  if (own !== undefined) return member
  const hasGossiped = unlisted?.name !== undefined
  // Without `?schema=`, a second node would fail anyway. So the first one fails, with statements for an administrator.
  if (obstacle !== undefined && (hasGossiped || hasSchema || !hasPeers)) return { _tag: "Apart", reason: obstacle }
  if (!hasPeers && hasSchema && !members.some(isOfNode)) return apart
  const isPeer = (one: ListedMember) =>
    unlisted?.peers.some(({ name, schema }) => name === one.name && schema === one.schema) === true
  const belongs = hasPeers
    ? !hasGossiped || members.some((one) => isPeer(one) || isFellowWorker(one))
    : members.every(isOfNode)
  if (members.length === 0 || belongs) return { _tag: "Member", hasGossiped }
  return {
    _tag: "Apart",
    reason: `the database has another cluster with the name "${cluster}". Use another database, or another cluster.name`
  }
}

const requireOwnStore = ({ own, schema }: View, { members }: Survey): Choice | undefined => {
  const listed = own ?? members.find((one) => one.schema === schema)
  return listed && {
    _tag: "Refused",
    reason: `the schema ${listed.schema} is the store of ${listed.name}, a member of a cluster. To start a node of ` +
      "that cluster, set cluster.peers or cluster.discovery. For a separate broker, add another ?schema= to store.url"
  }
}
