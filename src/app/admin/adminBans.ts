// The actions of the management API on bans. Each answers when its change is on disk.
import { Effect } from "effect"
import { type Ban, banKey, banValue } from "../../access/bans/Ban.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import { latestTime } from "../../access/latestTime.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { Author } from "../../manage/Caller.ts"
import { Refused } from "../../manage/faults.ts"
import type { Ban as BanAnswer } from "../../admin/bansApi.ts"
import type { InSlices } from "../../manage/server/pageAnswer.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"
import { atMost, checkCursor, makePage } from "../../manage/server/makePage.ts"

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
  ban: (wanted) =>
    Effect.gen(function* () {
      const { kind, reason, value: given } = wanted
      const refused = (message: string) => new Refused({ message })
      const author = yield* Author
      // No client has a name with half of a surrogate pair, and the store would change it.
      const value = given.isWellFormed() ? banValue(kind, given) : undefined
      if (value === undefined) return yield* refused(`${JSON.stringify(given.slice(0, 100))} is no ${kindNames[kind]}`)
      const present = now()
      const { by = author, since = present, until } = "until" in wanted
        ? wanted
        : { until: present + (wanted.milliseconds ?? Infinity) }
      if (until <= present) return yield* refused("the duration of a ban must be above 0")
      if (until > latestTime && until < Infinity) return yield* refused("a ban must end by the year 9999, or never")
      if (reason.length + by.length > longestReason || !reason.isWellFormed() || !by.isWellFormed()) {
        return yield* refused(`the reason and the source of a ban are text of at most ${longestReason} characters`)
      }
      const ban: Ban = { kind, value, reason, by, since, until }
      if (!bans.add(ban, author)) return yield* refused("there are as many bans as bans.max_bans allows")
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

const longestReason = 10_000

const kindNames = { client_id: "client id", user_name: "user name", address: "address or network" } as const

const asAnswer = (ban: Ban): BanAnswer => ({ ...ban, until: ban.until === Infinity ? null : ban.until })
