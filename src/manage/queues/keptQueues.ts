// Lists, resumes and discards the queues that removed bridges and message rules have left (broker/session/KeptQueues.ts).
import { Effect } from "effect"
import { sumOf } from "../../base/std/collections.ts"
import { queuedBytesOf } from "../../broker/consumer/WaitingMessages.ts"
import { endInStore } from "../../broker/session/life/end.ts"
import { generationOf, isBridgeZone, queueNameOf } from "../../config/sessionIds.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { NotFound, refuse } from "../errors.ts"
import type { PreviewQuery } from "../preview/schemas.ts"
import { previewOf } from "../preview/Preview.ts"
import { requireConfirmed } from "../preview/previewChange.ts"
import { changedNothing, commitChange, requireWritable } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import { askSession } from "../sessions/handlers.ts"
import type { KeptQueue } from "./api.ts"

type Reading = Parts<"sessions">
type Changing = Reading & Parts<"auditLog" | "catchUp" | "clusteredNode" | "currentSettings" | "journal" | "log">

const partsOf = (name: string) => {
  const [kind = "", owner = ""] = name.split(":")
  return { zone: `${kind}:${owner}`, owner, generation: generationOf(name) }
}

export const listKept = (node: Reading): ReadonlyArray<KeptQueue> =>
  [...Map.groupBy(node.sessions.kept.waiting, queueNameOf)].map(([name, sessions]) => {
    const { generation, owner, zone } = partsOf(name)
    return {
      name,
      kind: isBridgeZone(zone) ? "bridge" : "message_rule",
      owner,
      target: node.sessions.kept.formerTarget(zone, generation),
      messages: sumOf(sessions, ({ pending }) => pending),
      bytes: sumOf(sessions, queuedBytesOf),
      can_resume: node.sessions.kept.hasOwner(zone)
    }
  })

export const resumeKept = Effect.fnUntraced(function* (node: Changing, name: string) {
  const { generation, owner, zone } = partsOf(name)
  yield* requireWritable(node)
  if (!node.sessions.kept.isKept(zone, generation)) {
    return yield* new NotFound({ message: `there is no kept queue ${name}` })
  }
  if (!node.sessions.kept.hasOwner(zone) || generation === node.sessions.kept.generationIn(zone)) {
    return yield* refuse(`no ${isBridgeZone(zone) ? "bridge" : "message rule"} ${owner} runs. Add it first.`)
  }
  node.sessions.kept.resume(zone, generation)
  yield* commitChange(node, "kept queue resumed by the administrator", { queue: name })
})

/** In a cluster the queue stays marked as kept, because a node that is down may have a part of it. */
export const discardKept = Effect.fnUntraced(function* (node: Changing, name: string, query: PreviewQuery) {
  const { kept } = node.sessions
  const parts = kept.waiting.filter((one) => queueNameOf(one) === name)
  const responseWith = (count: number) => ({
    messages: count,
    preview: previewOf([{ effect: "deletes", of: "queued_messages", count, detail: `of kept queue ${name}` }])
  })
  const foreseen = responseWith(sumOf(parts, ({ pending }) => pending))
  if (query.dry_run === "true") return yield* Effect.as(changedNothing, foreseen)
  yield* requireConfirmed(foreseen.preview, query.confirm)
  let messages = 0
  for (const session of parts) {
    messages += yield* askSession<number>((respond) => {
      const run = () => {
        if (!kept.waiting.includes(session)) return respond(0)
        const { pending } = session
        endInStore(session, "administrator")
        session.terminate(ReasonCode.AdministrativeAction, "discarded by the administrator")
        respond(pending)
      }
      session.command({ _tag: "Step", run, onEnded: () => respond(0) })
    })
  }
  if (messages === 0) return yield* Effect.as(changedNothing, responseWith(0))
  const { generation, zone } = partsOf(name)
  if (node.clusteredNode === undefined) kept.resume(zone, generation)
  yield* commitChange(node, "kept queue discarded by the administrator", { queue: name, messages })
  return responseWith(messages)
})
