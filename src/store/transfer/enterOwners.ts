// Enters imported sessions in the table of owners of a shared database. There, a session without a row counts as ended.
import { Array, Effect } from "effect"
import { kindOf, sessionIdOfRow } from "../../config/sessionIds.ts"
import { eachSession } from "../eachRecord.ts"
import type { Engine } from "../Engine.ts"
import { leaseOf } from "../shared/HeldLease.ts"
import type { OwnerChange } from "../shared/OwnerTable.ts"

const changesAtOnce = 1_000

/** Returns the number of sessions whose clients have a later session in the cluster. `self` names the member. */
export const enterOwners = Effect.fnUntraced(function* (engine: Engine, self: string) {
  const owners = leaseOf(engine)?.tenure.owners
  if (owners === undefined) return 0
  const tokens = new Map<string, number>()
  yield* eachSession(engine, ({ row }) => {
    const clientId = sessionIdOfRow(row)
    if (row.outdated !== true && kindOf(clientId) !== "rule") tokens.set(clientId, row.token ?? 0)
  })
  let outdated = 0
  for (const part of Array.chunksOf(tokens, changesAtOnce)) {
    const changes = part.map(([clientId, token]): OwnerChange => ({ _tag: "Enter", clientId, token, begins: false }))
    const rows = yield* owners.change(changes, 0)
    outdated += part.filter(([, token], at) => {
      const row = rows[at]
      return row?.node !== self || token < row.began
    }).length
  }
  return outdated
})
