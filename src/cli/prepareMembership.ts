// Runs before a node starts: redeems its token, and gives the stores of its workers their names in the new cluster.
import { Effect } from "effect"
import { redeemToken } from "../app/cluster/invitations/redeemToken.ts"
import { onDisk } from "../cluster/invitations/joining.ts"
import { keepMembership, type KeptMembership } from "../config/KeptMembership.ts"
import { type LoadedSettings, withMembership, withSources } from "../config/loadSettings.ts"
import { hasToken } from "../config/nodeAddresses.ts"
import { adminSocketPath, claimAdminSocket } from "../manage/server/socket.ts"
import { fitStores, needsFitting } from "./workers/fitStoresToWorkers.ts"

const offNetwork = {
  tree: { cluster: { listen: "", advertise: "", discovery: "", peers: [] } },
  originOf: () => undefined
}

/** Returns the settings with which the node starts. */
export const prepareMembership = Effect.fnUntraced(function* (loaded: LoadedSettings) {
  const { membership, settings: { cluster, node: { dataDir } } } = loaded
  // The line may be pasted while the node still runs. That must not use the token up.
  const socket = adminSocketPath(loaded.settings)
  if (socket !== undefined) yield* claimAdminSocket(socket, dataDir)
  const kept = membership !== undefined && hasToken(cluster) ? yield* redeemToken(membership) : membership?.kept
  if (kept?.state !== "new") return loaded
  const member: KeptMembership = { ...kept, state: "member" }
  const next = yield* withMembership(loaded, member)
  // Workers can change their names only while no other node knows them.
  if (yield* needsFitting(next.settings)) yield* fitStores(yield* withSources(next, [...next.sources, offNetwork]))
  yield* onDisk(dataDir, () => keepMembership(dataDir, member))
  return next
})
