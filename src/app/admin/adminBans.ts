// The actions of the management API on bans. It answers when the change is on disk.
import { Effect } from "effect"
import { type Ban, banValue } from "../../access/bans/Ban.ts"
import type { Bans } from "../../access/bans/Bans.ts"
import type { AdminNode } from "../../admin/AdminNode.ts"
import { Author } from "../../admin/Caller.ts"
import { Refused } from "../../admin/faults.ts"
import type { Ban as BanAnswer } from "../../admin/Api.ts"
import type { Journal } from "../../store/Journal.ts"
import { awaitDisk } from "./awaitDisk.ts"

export const adminBans = (
  bans: Bans,
  journal: Journal,
  now: () => number
): Pick<AdminNode, "bans" | "ban" | "unban"> => ({
  bans: (limit) => {
    const inForce = [...bans.list.values()].filter(({ until }) => now() < until)
    return { total: inForce.length, bans: inForce.slice(0, limit).map(asAnswer) }
  },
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
