// The endpoints that list the largest owners (ledger/Owner.ts) with what they hold.
import { Record, Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { ascending, sum, sumOf } from "../../base/std/collections.ts"
import { type All, merged, missing } from "../combining.ts"
import { declared, group } from "../endpoint.ts"
import { pageQuery } from "../pages.ts"
import { amountNames, noAmounts } from "./amounts.ts"

const ListedOwner = Schema.Struct({
  /** Such as "user ann" or "tenant acme". "" is the broker itself, and stored data without an owner. */
  owner: Schema.String,
  ...Record.map(noAmounts, () => Schema.Finite)
})
export type ListedOwner = typeof ListedOwner.Type

const Owners = Schema.Struct({
  sort: Schema.Literals(amountNames),
  limit: Schema.Int,
  /** True if owners are left out. A sum then lacks the nodes on which its owner is not among the first `limit`. */
  truncated: Schema.Boolean,
  owners: Schema.Array(ListedOwner),
  missing
})
export type Owners = typeof Owners.Type

/** Each node has all retained messages. */
const mergeRows = (owner: string, rows: ReadonlyArray<ListedOwner>): ListedOwner => ({
  owner,
  ...Record.map(noAmounts, (_, name) => {
    const values = rows.map((row) => row[name])
    return name === "retained_messages" || name === "retained_bytes" ? Math.max(...values) : sum(values)
  })
})

const mergeOwners = (all: All<Owners>): Owners => {
  const [{ limit, sort }] = all
  const byOwner = Map.groupBy(all.flatMap(({ owners }) => owners), ({ owner }) => owner)
  const owners = Array.from(byOwner, ([owner, rows]) => mergeRows(owner, rows))
    .sort((one, other) => other[sort] - one[sort] || ascending(one.owner, other.owner))
  const truncated = owners.length > limit || all.some((one) => one.truncated)
  return { sort, limit, truncated, owners: owners.slice(0, limit) }
}

const QueueOwner = Schema.Struct({
  owner: Schema.String,
  queued_bytes: Schema.Finite,
  /** `quotas.queued_bytes`, which holds on each node. Null if the owner has none. */
  quota_bytes: Schema.NullOr(Schema.Finite),
  /** The used part of the quota, on the node or worker where it is highest. 1 is all of it. */
  quota_used: Schema.Finite
})

const QueueOwners = Schema.Struct({ owners: Schema.Array(QueueOwner), missing })
export type QueueOwners = typeof QueueOwners.Type

export const maxQueueOwners = 10

const mergeQueueOwners = (all: All<QueueOwners>): QueueOwners => ({
  owners: Array.from(Map.groupBy(all.flatMap(({ owners }) => owners), ({ owner }) => owner).values(), (rows) => ({
    ...rows.reduce((one, other) => other.quota_used > one.quota_used ? other : one),
    queued_bytes: sumOf(rows, ({ queued_bytes }) => queued_bytes)
  })).sort((one, other) => other.queued_bytes - one.queued_bytes).slice(0, maxQueueOwners)
})

const query = {
  sort: Schema.optional(Owners.fields.sort),
  limit: pageQuery.limit,
  owner: Schema.optional(Schema.String)
}

export const OwnersApi = group("owners", {
  prefix: "/api/v1/owners",
  summary: "Owners",
  description: "The tenants, users, API keys and addresses that are charged for what the broker holds."
}, [
  HttpApiEndpoint.get("list", "/", { query, success: Owners }).pipe(declared({
    summary: "List the largest owners",
    description:
      `The owner with the most sessions comes first by default. limit is 1,000 by default and at most 10,000. Each node adds the amounts of its own first owners, so a sum can be too low if truncated is true. owner selects one owner, such as "user ann", with exact sums.`,
    combining: merged<Owners>("members", mergeOwners)
  })),
  HttpApiEndpoint.get("queued", "/queued", { success: QueueOwners }).pipe(declared({
    summary: "List the largest owners of queued data",
    description:
      "Returns the ten owners for whom most bytes wait, with their quotas. Each node adds the amounts of its own first ten.",
    combining: merged<QueueOwners>("members", mergeQueueOwners)
  }))
])
