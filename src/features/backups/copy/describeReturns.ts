// Compares the access records of a backup with those of the store that it replaces, and says which rights would return.
import { Effect } from "effect"
import { isDeepStrictEqual } from "node:util"
import { accountKind } from "../../../access/accounts/Account.ts"
import { shownBan } from "../../../access/bans/Ban.ts"
import { banKind } from "../../../access/bans/Bans.ts"
import { keyKind } from "../../../access/keys/ApiKeys.ts"
import { ruleKind } from "../../../access/rules/RuleDatabase.ts"
import { tenantKind } from "../../../access/tenants/Tenant.ts"
import { userKind } from "../../../access/users/User.ts"
import { eachRecord } from "../../../store/eachRecord.ts"
import type { StoreFailure } from "../../../store/Engine.ts"
import type { RecordKind } from "../../../store/RecordKind.ts"
import type { Kept, Stores } from "./keptRevocations.ts"

/** A record in the backup and in the present store. */
interface Difference<A> {
  readonly old: A | undefined
  readonly now: A | undefined
}

const shownNames = 20

const line = (title: string, names: ReadonlyArray<string | false | undefined>): ReadonlyArray<string> => {
  const all = names.filter((name) => typeof name === "string")
  const shown = all.slice(0, shownNames).map((name) => name.slice(0, 100)).join(", ")
  return all.length === 0 ? [] : [`  ${title} (${all.length}): ${shown}${all.length > shownNames ? ", ..." : ""}`]
}

const compare = Effect.fnUntraced(function* ({ backup, present }: Stores) {
  const differences = Effect.fnUntraced(function* <A>({ codec, name }: RecordKind<A>) {
    const rest = new Map<string, A | undefined>()
    const found: Array<Difference<A>> = []
    yield* eachRecord(present, name, ({ key, value }) => rest.set(key, codec.decode(key, value)))
    yield* eachRecord(backup, name, ({ key, value }) => {
      const [old, now] = [codec.decode(key, value), rest.get(key)]
      rest.delete(key)
      if (!isDeepStrictEqual(old, now)) found.push({ old, now })
    })
    for (const now of rest.values()) found.push({ old: undefined, now })
    return found
  })
  const added = <A>(kind: RecordKind<A>) =>
    Effect.map(differences(kind), (all) => all.flatMap(({ now, old }) => old === undefined && now ? [now] : []))
  const logins = <A extends { readonly name: string }>(kind: RecordKind<A>) =>
    Effect.map(differences(kind), (all) => [
      ...line(`removed ${kind.title}`, all.map(({ now, old }) => !now && old?.name)),
      ...line(`former secrets or rights of ${kind.title}`, all.map(({ now, old }) => now && old?.name))
    ])
  const tenants = (yield* differences(tenantKind)).filter(({ old }) => old?.isRemoved !== true)
  const bans = yield* added(banKind)
  const rules = yield* differences(ruleKind)
  return [
    ...line("removed tenants", tenants.map(({ now, old }) => now?.generation !== old?.generation && old?.name)),
    ...line("suspended tenants", tenants.map(({ now, old }) => now?.isSuspended && !old?.isSuspended && old?.name)),
    ...yield* logins(userKind),
    ...yield* logins(keyKind),
    ...yield* logins(accountKind),
    ...line("banned clients", bans.map((ban) => ban.by !== "flapping" && `${ban.kind} ${shownBan(ban).value}`)),
    ...rules.length === 0 ? [] : [`  former access rules (${rules.length} differ)`]
  ]
})

export const describeReturns = (stores: Stores): Effect.Effect<ReadonlyArray<string>, StoreFailure> =>
  Effect.map(
    compare(stores),
    (lines) =>
      lines.length === 0 ? ["The backup brings back no tenant or credential that the present store has removed."] : [
        "The backup brings back:",
        ...lines,
        "If the present store is that of a new installation, it has never had these. Then remove nothing. " +
        "Otherwise repeat these changes after the restore, before clients can connect."
      ]
  )

export const describeKept = (all: ReadonlyArray<Kept>): ReadonlyArray<string> => {
  const lines = all.flatMap(({ names, title }) => line(title, names))
  return lines.length === 0 ? [] : ["These stay as they are in the present store:", ...lines]
}
