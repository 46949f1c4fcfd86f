// The actions of the management API on bans. Each answers when its change is on disk.
import { Effect } from "effect"
import { type Ban, banKey, banValue } from "../../access/bans/Ban.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { Author } from "../../admin/Caller.ts"
import { Refused } from "../../admin/faults.ts"
import type { Ban as BanAnswer } from "../../admin/bansApi.ts"
import type { InSlices } from "../../admin/pageAnswer.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { atMost, checkCursor, makePage } from "./pages/makePage.ts"

export const adminBans = (
  bans: Bans,
  journal: Journal,
  inSlices: InSlices,
  now: () => number
): Pick<AdminNode, "bans" | "bansPage" | "ban" | "unban"> => ({
  bans: () => [...bans.list.values()].filter(({ until }) => now() < until).map(asAnswer),
  bansPage: (query) =>
    Effect.andThen(
      checkCursor(query),
      inSlices(() =>
        makePage(query, {
          entries: atMost(bans.list.size, bans.list.values()),
          nameOf: banKey,
          searchedOf: ({ value }) => value,
          keyOf: (ban) => query.sort === "value" ? ban.value : ban.since,
          matches: ({ until }) => now() < until,
          rowOf: asAnswer
        })
      )
    ),
  ban: ({ kind, milliseconds, reason, value: given }) =>
    Effect.gen(function* () {
      const refused = (message: string) => new Refused({ message })
      const by = yield* Author
      const value = banValue(kind, given)
      if (value === undefined) return yield* refused(`${JSON.stringify(given.slice(0, 100))} is no ${kindNames[kind]}`)
      const since = now()
      const until = milliseconds === null ? Infinity : since + milliseconds
      if (until <= since) return yield* refused("the duration of a ban must be above 0")
      const ban: Ban = { kind, value, reason: reason.slice(0, 1_000), by, since, until }
      if (!bans.add(ban)) return yield* refused("there are as many bans as bans.max_bans allows")
      yield* awaitDisk(journal, bans.changedIn)
      return asAnswer(ban)
    }),
  unban: (kind, given) =>
    Effect.gen(function* () {
      const value = banValue(kind, given)
      if (value === undefined || !bans.remove(kind, value, yield* Author)) return false
      yield* awaitDisk(journal, bans.changedIn)
      return true
    })
})

const kindNames = { client_id: "client id", user_name: "user name", address: "address or network" } as const

const asAnswer = (ban: Ban): BanAnswer => ({ ...ban, until: ban.until === Infinity ? null : ban.until })
