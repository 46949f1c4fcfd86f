// Declares a user, an API key, an account or an issuer of tokens leaked.
import { Effect } from "effect"
import { markerName } from "../../access/leaks/Leaks.ts"
import { awaitReplicas } from "../cluster/awaitReplicas.ts"
import { refuse } from "../errors.ts"
import { ownScope } from "../Scope.ts"
import { commitChange, type Handlers, requireWritable } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { shareCheck } from "../server/shareCheck.ts"
import type { LeaksApi } from "./api.ts"
import { stopOnAllNodes } from "./stopStolen.ts"

type Needs = Parts<
  | "auditLog"
  | "budget"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "counters"
  | "currentSettings"
  | "delayed"
  | "journal"
  | "leaks"
  | "log"
  | "removals"
  | "scheduler"
  | "services"
  | "sessions"
>

/** A tenant does not learn the names of nodes. */
const someNode = { node: "a node", reason: "it does not respond" }

export const handlers: Handlers<typeof LeaksApi, Needs> = (node) => ({
  declare: Effect.fnUntraced(function* ({ payload: { kind, name: given } }) {
    yield* requireWritable(node)
    const { leaks, scheduler: { clock } } = node.services
    const scope = yield* ownScope
    if (scope.isConfined && kind === "issuer") return yield* refuse("only the operator can declare an issuer leaked")
    const refusalOf = yield* shareCheck(node)
    const name = scope.qualified(given)
    const marker = leaks.nextMarker(markerName(`${kind} ${name}`, scope.tenant), clock.toSystemTime(clock.now()))
    const refusal = refusalOf(scope.tenant, [leaks, [marker]])
    if (refusal !== undefined) return yield* refusal
    leaks.put(marker)
    yield* commitChange(node, "credential declared leaked", { kind, name })
    yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
    const stopped = yield* stopOnAllNodes(node, [marker.name])
    return { stopped: scope.isConfined && stopped.missing.length > 0 ? { ...stopped, missing: [someNode] } : stopped }
  })
})
