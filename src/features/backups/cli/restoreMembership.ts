// Brings back the membership of a node that has joined by invitation, or says that the restored member would run alone.
// Invariant: a membership that the data directory has already stays, because it is the later one.
import { Console, Effect } from "effect"
import * as path from "node:path"
import { plain } from "../../../base/terminal/render.ts"
import { keepMembership, membershipFile, writeMembershipFile } from "../../../config/KeptMembership.ts"
import type { LoadedSettings } from "../../../config/loadSettings.ts"
import { isClustered } from "../../../config/sections/cluster.ts"
import { onFile } from "../../../manage/store/storeJob.ts"
import { openSqliteReader } from "../../../store/sqlite/openReader.ts"
import { readOtherNodes } from "../../../store/workers/storedMember.ts"
import { workerStore } from "../../../store/workers/WorkerStore.ts"
import type { Manifest } from "../Manifest.ts"

export const restoreMembership = Effect.fnUntraced(
  function* ({ membership: present, settings }: LoadedSettings, saved: Manifest["membership"]) {
    const { dataDir } = settings.node
    if (present?.kept !== undefined) return
    if (saved === undefined) {
      if (isClustered(settings.cluster)) return
      const others = yield* Effect.flatMap(openSqliteReader(workerStore(settings, 1).file), readOtherNodes)
      if (others.length === 0) return
      return yield* Console.error(
        `warning: this node was a member of a cluster with ${plain(others.join(", "))}, but would now run alone. ` +
          "Restore its cluster settings, or invite it again under its former --node-name."
      )
    }
    const { kept, secret } = saved
    const folder = path.dirname(membershipFile(dataDir, "secret"))
    yield* onFile("write", folder, () => {
      if (secret !== undefined) writeMembershipFile(dataDir, "secret", secret)
      keepMembership(dataDir, kept)
    })
    yield* Console.log(`${folder}: restored`)
    if (kept.peers.length === 0) return
    yield* Console.log(
      `The node starts as the member ${plain(kept.node)}, and connects to ${
        plain(kept.peers.map(({ address }) => address).join(", "))
      }. Name a new address with --cluster. To run a copy apart from the cluster, delete that folder.`
    )
  },
  Effect.scoped
)
