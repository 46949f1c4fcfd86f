import { Effect } from "effect"
import { readMemberStores } from "../../src/store/postgres/MemberStores.ts"
import { openPostgresReader } from "../../src/store/postgres/PostgresEngine.ts"
import { eventually } from "./eventually.ts"

/** Waits until the node with this store knows `count` stores, with its own. With gossip, it can adopt only those. */
export const untilStoresKnown = (url: string, count: number): Promise<void> => {
  const known = Effect.scoped(Effect.flatMap(openPostgresReader(url), readMemberStores))
  return eventually("the stores are known", async () => (await Effect.runPromise(known)).size === count)
}
