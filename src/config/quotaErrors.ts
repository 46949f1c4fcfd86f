// Finds the errors of `[[quotas.users]]`. Pure.
import type { CrossError } from "./listenerErrors.ts"
import type { Settings } from "./Settings.ts"

export const quotaErrors = ({ quotas: { users } }: Settings): ReadonlyArray<CrossError> => {
  const lastIndex = new Map(users.map(({ name }, index) => [name, index]))
  return users.flatMap(({ name }, index) => {
    if (name !== "" && lastIndex.get(name) === index) return []
    const table = ["quotas", "users", String(index)]
    const message = name === "" ? "missing: this setting is required" : `${JSON.stringify(name)} has two tables`
    return [{ paths: [[...table, "name"], table, ["quotas", "users"]], message }]
  })
}
