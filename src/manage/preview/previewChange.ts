// The steps of a handler around a change: it collects the costs from all nodes, stops there for a dry run, and refuses
// a change that costs more than its caller has confirmed.
import { Effect } from "effect"
import { HttpServerResponse } from "effect/http"
import { Refused } from "../errors.ts"
import { changedNothing } from "../server/Handlers.ts"
import { asciiJson } from "../server/jointResponse.ts"
import type { Parts } from "../server/NodeParts.ts"
import { costsRequest } from "./costsRequest.ts"
import type { Preview, PreviewQuery } from "./schemas.ts"
import type { CountingNode, RecordChange } from "./Change.ts"
import { costsOf } from "./costsOf.ts"
import { cannotCount, costsHaveGrown, exceeds, previewHeader, previewLines, previewOf } from "./Preview.ts"

export type PreviewingNode = CountingNode & Parts<"clusteredNode">

/** Adds up what the change would cost on all nodes and workers. */
export const previewChange = Effect.fnUntraced(
  function* (node: PreviewingNode, change: RecordChange, lock_outs: ReadonlyArray<string> = []) {
    const { clusteredNode: cluster } = node
    const ofPeers = cluster === undefined
      ? []
      : [...new Set([...cluster.otherNodes.workers, ...cluster.otherNodes.members()])]
        .map(async (peer) => ({ peer, ...await cluster.requests.ask(costsRequest, peer, change) }))
    const own = yield* costsOf(node, change)
    const results = yield* Effect.promise(() => Promise.all(ofPeers))
    return previewOf([...own, ...results.flatMap((one) => "response" in one ? one.response : [])], {
      lock_outs,
      missing: results.flatMap((one) =>
        "error" in one ? [{ node: one.peer, reason: one.error === "unsupported" ? cannotCount : one.reason }] : []
      )
    })
  }
)

export const requireConfirmed = (preview: Preview, confirm: string | undefined): Effect.Effect<void, Refused> =>
  confirm === undefined || !exceeds(preview, confirm) ? Effect.void : new Refused({
    message: [`${costsHaveGrown} Nothing was changed. Repeat it to confirm this:`, ...previewLines(preview)].join("\n"),
    code: "costs_more"
  })

/** Runs `change` unless the request is a dry run. Returns undefined for a dry run. */
export const unlessDryRun = <A, E, R>(
  { confirm, dry_run }: PreviewQuery,
  preview: Preview,
  change: Effect.Effect<A, E, R>
): Effect.Effect<A | undefined, E | Refused, R> =>
  dry_run === "true" ? Effect.as(changedNothing, undefined) : Effect.andThen(requireConfirmed(preview, confirm), change)

/** The response of an endpoint that declares `previewedChange`. */
export const previewResponse = ({ dry_run }: PreviewQuery, preview: Preview) =>
  dry_run === "true"
    ? { dry_run: true as const, preview }
    : HttpServerResponse.empty({ headers: { [previewHeader]: asciiJson(preview) } })

export const previewed = <A, E, R>(query: PreviewQuery, preview: Preview, change: Effect.Effect<A, E, R>) =>
  Effect.as(unlessDryRun(query, preview, change), previewResponse(query, preview))
