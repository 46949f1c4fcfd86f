// Says how several nodes, or the workers of one node, serve a request together. Each endpoint declares one of these
// forms. server/jointResponse.ts carries them out for the HTTP API, and `emqttd ctl` for the workers of a local node.
// A change that the cluster copies to all nodes is made on one node.
import { Schema } from "effect"
import { sumOf } from "../base/std/collections.ts"

export const Missing = Schema.Struct({
  node: Schema.String,
  /** The reason why the node has not responded, in a few words. */
  reason: Schema.String
})
export type Missing = typeof Missing.Type

/** The nodes that have not responded in time. Only responses of several nodes have this field. */
export const missing = Schema.optional(Schema.Array(Missing))

/** The node that got the request comes first. */
export type All<A> = readonly [A, ...Array<A>]

export interface NodeResponse<A> {
  readonly node: string
  readonly response: A
}

/** A request goes to all members of the cluster, or to the workers of the node that got it. */
export type Among = "members" | "workers"

export interface RequestParts {
  readonly query: URLSearchParams
  /** Returns the JSON of the request. */
  readonly body: () => unknown
}

export interface Merged<A> {
  readonly _tag: "Merged"
  readonly among: Among
  readonly merge: (all: All<NodeResponse<A>>) => A
  readonly addsMissing: boolean
}

/** `A` is the response of the endpoint. The values below explain the forms. */
export type Combining<A> =
  | { readonly _tag: "Alone"; readonly isNeverPassedOn?: true }
  | Merged<A>
  | { readonly _tag: "Pages" }
  | { readonly _tag: "Holder" }
  | { readonly _tag: "Everyone"; readonly among: Among }
  | { readonly _tag: "Anyone"; readonly when: (request: RequestParts) => boolean }
  | { readonly _tag: "Streams"; readonly lost: (missing: Missing) => object }
  | { readonly _tag: "NotWithWorkers"; readonly among: "workers"; readonly command: string }

/** The node that got the request responds. That is right for everything that all nodes have, such as users and bans. */
export const alone = { _tag: "Alone" } as const

/** The node that got the request collects the data of all nodes itself. The response may be too large to pass on. */
export const gathered = { _tag: "Alone", isNeverPassedOn: true } as const

/**
 * All nodes respond, and `merge` makes one response of theirs. It gets the field `missing`, unless `addsMissing` is
 * false, as it has to be for a list. A header names the missing nodes in any case.
 */
export const merged = <A>(
  among: Among,
  merge: (responses: All<A>, byNode: All<NodeResponse<A>>) => A,
  { addsMissing = true } = {}
): Merged<A> => ({
  _tag: "Merged",
  among,
  merge: (all) => merge([all[0].response, ...all.slice(1).map(({ response }) => response)], all),
  addsMissing
})

/** The pages of all members become one page, and each row names its node. The handler has to use `pageResponse`. */
export const mergedPages = { _tag: "Pages" } as const

/** The member that has the client responds, and the others respond with 404. */
export const holder = { _tag: "Holder" } as const

/** Every node carries out the request. The first refusal is the response, or else the response of the first node. */
export const everyone = (among: Among) => ({ _tag: "Everyone", among }) as const

/**
 * Every member carries out the requests that `when` selects. Success on one is enough, because the change reaches the
 * others. The node that got any other request responds to it alone.
 */
export const anyone = (when: (request: RequestParts) => boolean) => ({ _tag: "Anyone", when }) as const

/** The event streams of all members become one. `lost` makes the data of an event for a stream that has broken. */
export const mergedStreams = (lost: (missing: Missing) => object) => ({ _tag: "Streams", lost }) as const

/** A node with workers refuses the request, and names the command that does it. */
export const notWithWorkers = (command: string) => ({ _tag: "NotWithWorkers", among: "workers", command }) as const

/** Adds up the figures that have the same name. */
export const sumByName = (all: ReadonlyArray<Readonly<Record<string, number>>>): Record<string, number> =>
  Object.fromEntries(
    [...new Set(all.flatMap(Object.keys))].map((name) => [name, sumOf(all, (figures) => figures[name] ?? 0)])
  )

/** Joins the rows of several nodes that have the same name. The names keep the order in which they first appear. */
export const joinByName = <A extends { readonly name: string }>(
  rows: ReadonlyArray<A>,
  join: (one: A, other: A) => A
) => [...Map.groupBy(rows, ({ name }) => name).values()].map((same) => same.reduce(join))
