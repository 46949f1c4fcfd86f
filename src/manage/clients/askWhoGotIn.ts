// Behind a load balancer, a client that this node has refused gets in at another one. So a node asks its peers about the
// clients that it counts as locked out. Times cross the link as ages in ms.
import { clientsLockedOut } from "../../access/alerts.ts"
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Refused } from "./Lockouts.ts"

/** The response has the ids that are connected, or have connected since their refusal. */
const gotIn = requestKind<ReadonlyArray<readonly [clientId: string, refusedAgo: number]>, ReadonlyArray<string>>(
  "clients that got in",
  { maxForPeer: 2 }
)

export const serveWhoGotIn = (
  { clusteredNode, services, sessions }: Parts<"clusteredNode" | "services" | "sessions">
) =>
  clusteredNode?.requests.serve(gotIn, (clients) => {
    const { log: { history }, scheduler: { now } } = services
    const hasGotIn = ([clientId, refusedAgo]: (typeof clients)[number]) =>
      (sessions.ofClient(clientId)?.client ?? null) !== null ||
      history.ofClient(clientId).some(({ info, until }) => info.event === "connected" && until >= now - refusedAgo)
    return clients.filter(hasGotIn).map(([clientId]) => clientId)
  })

type Needs = Parts<"clusteredNode" | "monitor" | "recorders" | "services">

/** The nodes that wait for responses. */
const asking = new WeakSet<Needs["services"]>()

/** A peer that does not respond changes nothing, and the next round asks it again. */
export const askWhoGotIn = (node: Needs, locked: ReadonlyArray<Refused>): void => {
  const { clusteredNode, monitor, recorders: { troubles: { lockouts } }, services } = node
  const { log: { alerts }, scheduler: { now } } = services
  const named = locked.filter(({ clientId }) => clientId !== "")
  if (clusteredNode === undefined || named.length === 0 || asking.has(services)) return
  asking.add(services)
  const request = named.map(({ clientId, lastAt }) => [clientId, now - lastAt] as const)
  const responses = Array.from(
    clusteredNode.links.peers.keys(),
    (peer) => clusteredNode.requests.ask(gotIn, peer, request)
  )
  void Promise.all(responses).then((results) => {
    asking.delete(services)
    const ids = new Set(results.flatMap((result) => "response" in result ? result.response : []))
    for (const one of named) if (ids.has(one.clientId)) lockouts.onConnectedElsewhere(one)
    // Until channels hear of the alert, it has to be right to the second.
    const { startedAt = now } = alerts.active.find(({ kind }) => kind === clientsLockedOut) ?? {}
    const isYoung = now - startedAt < 2 * (clientsLockedOut.delayMillis ?? 0)
    if (ids.size > 0 || (isYoung && results.length > 0)) monitor.soon()
  })
}
