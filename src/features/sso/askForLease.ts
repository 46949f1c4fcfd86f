// Asks for the lease on the recheck of a login. The first node by name decides, unless it does not respond or has no
// provider. If two nodes disagree about that for a moment, a person may have to log in again.
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { ClusteredNode } from "../../manage/cluster/ClusteredNode.ts"
import type { LeaseRequest, LeaseState, RecheckLeases } from "./RecheckLeases.ts"

export const recheckLease = requestKind<LeaseRequest, LeaseState>("recheck lease", {
  limitMillis: 2_000,
  maxDelayMillis: 0
})

export const askForLease = async (
  node: ClusteredNode | undefined,
  own: RecheckLeases,
  request: LeaseRequest
): Promise<LeaseState> => {
  if (node === undefined) return own.respond(request)
  for (const peer of [...node.links.peers.keys()].filter((name) => name < node.membership.self).sort()) {
    const result = await node.requests.ask(recheckLease, peer, request)
    if ("response" in result) return result.response
  }
  return own.respond(request)
}
