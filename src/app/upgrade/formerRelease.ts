// The special behaviour of a node while its cluster has members of 0.5.0. formerHandshake.ts and formerLink.ts have the
// parts for the links. 0.5.0 confirms a move without a `RoundSummary`, so Departures.ts cannot demand one.
import { Effect, Predicate } from "effect"
import { userDigest } from "../../broker/session/access/sessionHolder.ts"
import type { SessionServices } from "../../broker/session/SessionServices.ts"
import { leastCapacity } from "../../config/sections/queue.ts"
import type { Settings } from "../../config/Settings.ts"
import type { PreparedNode } from "../../manage/cluster/ClusteredNode.ts"
import type { FormerRelease } from "../../manage/cluster/FormerRelease.ts"
import { questionsPath } from "../../manage/config/stored/SettingsPeers.ts"
import { Author } from "../../manage/Principal.ts"
import { requestOf, whyRefused } from "../../manage/server/OtherNodes.ts"
import { readJsonBody } from "../../manage/server/readJsonBody.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { setupProblem } from "../../metrics/generalAlerts.ts"

const loadSettings = Effect.promise(() => import("./unknownSettings.ts"))

export const formerRelease = (
  { otherNodes, version }: Pick<PreparedNode, "otherNodes" | "version">,
  log: EventLog
): FormerRelease => ({
  unknownSettings: (catalog, values) =>
    Effect.map(loadSettings, ({ unknownSettings }) => unknownSettings(catalog, values)),
  // At its start, 0.5.0 asks for the id of the latest revision.
  serve: (api, revisions) => async (request, principal) => {
    if (version.isCurrent || new URL(request.url).pathname !== questionsPath) return api(request, principal)
    const question = await readJsonBody(request.clone())
    const asksLatest = Predicate.hasProperty(question, "asks") && question.asks === "latest"
    return asksLatest ? Response.json(revisions.latest.id) : api(request, principal)
  },
  // 0.5.0 disconnects the clients of a deleted user only on request.
  disconnectUser: Effect.fnUntraced(function* (name, tenant) {
    const members = version.heldBackBy
    const asker = { name: yield* Author, role: "administrator", tenant }
    const request = requestOf(asker, "POST", `/api/v1/users/${encodeURIComponent(name)}/kick`)
    const responses = yield* Effect.promise(() => Promise.all(members.map((one) => otherNodes.ask(one, request))))
    for (const [at, response] of responses.entries()) {
      const reason = "reason" in response ? response.reason : response.status < 300 ? undefined : whyRefused(response)
      if (reason === undefined) continue
      const fields = { user_name: name, node: members[at], reason }
      log.warning("clients of a deleted user may still be connected to an older node", fields, setupProblem)
    }
  })
})

/**
 * 0.5.0 names no holder in a refusal, and gives a session without a user only to a client without one. So a verified
 * user claims once more, as such a client.
 */
export const secondMark =
  ({ version }: Pick<PreparedNode, "version">): NonNullable<SessionServices["cluster"]["secondMark"]> =>
  (mark, { holder }) =>
    holder === undefined && version.heldBackBy.length > 0 ? mark.replace(/^\S+/, userDigest(null)) : undefined

/** 0.5.0 shows other nodes these values in the place of "auto". The same settings must not look different. */
export const formerUniform = (settings: Settings): Settings => ({
  ...settings,
  queue: { ...settings.queue, capacity: leastCapacity(settings.queue) },
  cluster: { ...settings.cluster, waitAfterCrash: settings.cluster.waitAfterCrash === true }
})
