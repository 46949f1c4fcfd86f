// Declares a user, an API key, an account or an issuer of tokens leaked.
import { Effect } from "effect"
import { declaredLeaks } from "../../access/leaks/Leaks.ts"
import { awaitReplicas } from "../cluster/awaitReplicas.ts"
import { refuse } from "../errors.ts"
import { commitChange, type Handlers, requireWritable } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { LeaksApi } from "./api.ts"
import { stopOnAllNodes } from "./stopStolen.ts"

type Needs = Parts<"auditLog" | "catchUp" | "clusteredNode" | "services" | "sessions">

export const handlers: Handlers<typeof LeaksApi, Needs> = (node) => ({
  declare: Effect.fnUntraced(function* ({ payload: { kind, name } }) {
    yield* requireWritable(node)
    const { leaks, scheduler: { clock } } = node.services
    const credential = `${kind} ${name}`
    const obstacle = leaks.hasRoomFor(credential)
      ? node.clusteredNode?.guard?.restrictions.obstacleTo(declaredLeaks)
      : `${leaks.limit} credentials are declared leaked already. Use \`emqttd ctl delayed cancel\` instead`
    if (obstacle !== undefined) return yield* refuse(obstacle)
    leaks.declare(credential, clock.toSystemTime(clock.now()))
    yield* commitChange(node, "credential declared leaked", { kind, name })
    yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
    return { stopped: yield* stopOnAllNodes(node, [credential]) }
  })
})
