// A client that gives up before each move ends, and tries the next node, would never meet its session. So after the
// second slow move in a row, the session stays where it is until its client is served, or has had the time to try each
// node. A single stall pins nothing.
import type { ClusterContext } from "./ClusterContext.ts"

/** A move that takes this long can outlast the patience of its client, in ms. */
const slowMillis = 1_000
const longestPinMillis = 30_000

type Context = Pick<ClusterContext, "bus" | "now" | "sessions">

/** A CONNECT has begun the move at `beganAt`. Call it on the node that has the session now. */
export const pinAfterSlowMove = ({ bus, now, sessions }: Context, clientId: string, beganAt: number): void => {
  const [session, tookMillis] = [sessions.get(clientId), now() - beganAt]
  if (tookMillis < slowMillis || session?.isOfClient !== true || session.client?.accepting === true) return
  const { messages } = session.move
  if (messages.hasMissedClient) {
    messages.pinnedUntil = now() + Math.min(longestPinMillis, (bus.peers.size + 1) * tookMillis)
  }
  messages.hasMissedClient = true
}

export const isPinned = ({ now, sessions }: Context, clientId: string): boolean =>
  now() < (sessions.get(clientId)?.movedMessages?.pinnedUntil ?? 0)
