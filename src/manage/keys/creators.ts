// Records the creators of API keys, and deletes the keys of a creator. A key inherits the creators of the key that has
// made it, so it still leads to a person after that key is gone.
import { Effect } from "effect"
import type { ApiKey, Creator } from "../../access/keys/ApiKey.ts"
import type { Principal } from "../Principal.ts"
import type { Scope } from "../Scope.ts"
import { auditInBulk, logChange } from "../server/Handlers.ts"
import { type Parts, runInSlices } from "../server/NodeParts.ts"

/** A program may replace its key every day. A longer chain loses its middle, and keeps its origin. */
const maxCreators = 8

/** `parent` is the key of the principal. */
export const creatorsOf = ({ name, tenant }: Principal, parent: ApiKey | undefined): ReadonlyArray<Creator> => {
  const all = [{ name, operator: tenant === undefined }, ...parent?.creators ?? []]
  return all.toSpliced(maxCreators / 2, Math.max(0, all.length - maxCreators))
}

/** Searches use these names too, so a tenant cannot probe for those of the operator. */
export const shownCreators = (scope: Scope, { creators = [] }: ApiKey): ReadonlyArray<string> => [
  ...new Set(creators.map(({ name, operator }) => operator && scope.isConfined ? "the operator" : name))
]

/** Returns the names of the deleted keys. The caller has to wait for the disk. */
export const removeKeysOf = Effect.fnUntraced(
  function* (node: Parts<"auditLog" | "builtIn" | "log" | "scheduler">, scope: Scope, creator: string) {
    const { keys } = node.builtIn
    const names: Array<string> = []
    // The loop also reaches a key that is made between two slices.
    yield* runInSlices(node, function* () {
      for (const key of keys.all()) {
        const isWanted = scope.includes(key.tenant) && shownCreators(scope, key).includes(creator)
        if (isWanted && keys.remove(key.name) !== undefined) names.push(key.name)
        yield 2
      }
    })
    const log = (key: string) => logChange(node, "API key removed", { key, created_by: creator })
    yield* auditInBulk(node, Effect.forEach(names.sort(), log))
    return names
  },
  Effect.uninterruptible
)
