// Says for each endpoint of the HTTP API how nodes and workers answer it together. If an endpoint is not in this table,
// the node that got the request answers alone. That is right for everything that all nodes have, such as users, rules,
// bans, keys and retained messages.
// Invariant: a change that the cluster copies to all nodes is made on one node.
import type { All, Among, Combining, NodeAnswer } from "../../manage/combining.ts"

const combined = <A>(
  among: Among,
  combine: (all: All<NodeAnswer<A>>) => object,
  addsMissing = true
): Combining<unknown> => ({ _tag: "Merged", among, merge: (all) => combine(all as All<NodeAnswer<A>>), addsMissing })

/** Method and path. `:name` stands for any part of a path. The first line that fits counts. */
const endpoints: { readonly [endpoint: string]: Combining<unknown> } = {}

const answersOf = <A>([first, ...rest]: All<NodeAnswer<A>>): All<A> => [
  first.answer,
  ...rest.map(({ answer }) => answer)
]

const partsOf = (path: string): ReadonlyArray<string> => path.split("/").filter((part) => part !== "")

const table = Object.entries(endpoints).map(([endpoint, way]) => {
  const [method, path = ""] = endpoint.split(" ")
  return { method, parts: partsOf(path), way }
})

/** Returns undefined for an endpoint that the asked node answers alone. */
export const notMoved = (method: string, path: string): Combining<unknown> | undefined => {
  const asked = partsOf(path)
  return table.find((one) =>
    one.method === method && one.parts.length === asked.length &&
    one.parts.every((part, index) => part.startsWith(":") || part === asked[index])
  )?.way
}
