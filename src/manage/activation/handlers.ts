// Returns the change of settings that makes the stored users or access rules take effect.
import { Effect } from "effect"
import { treeToToml } from "../../config/renderSettings.ts"
import { fixedAt, storedSource, valuesInEffect } from "../../config/stored/withStored.ts"
import { readOnlyBecause } from "../config/draftChange.ts"
import type { Handlers } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { Activation, ActivationApi } from "./api.ts"
import { namesShown, type Plan, planForAccessRules, planForUsers } from "./plans.ts"

export const handlers: Handlers<typeof ActivationApi, Parts<"builtIn" | "currentSettings" | "nodeSettings">> = (
  node
) => ({
  users: () => {
    const { users } = node.builtIn
    const names = users.page("", namesShown).map(({ name }) => name)
    const { auth_users, authentication: { links }, listeners } = node.currentSettings
    const isActiveForTenants = node.builtIn.tenants.size > 0 && auth_users.key === "user_name" &&
      links.every((type) => type === "anonymous") &&
      listeners.some(({ authentication, enabled }) => enabled && authentication.length === 0)
    const isAnonymousSet = node.nodeSettings.inForce.loaded.originOf(["access", "anonymous"]) !== undefined
    return Effect.succeed({
      ...activationOf(node, planForUsers(node.currentSettings, { total: users.size, names }, isAnonymousSet)),
      ...isActiveForTenants && { active_for_tenants: true }
    })
  },
  rules: () => {
    const { base, revision } = node.nodeSettings.inForce
    const rules = { total: node.builtIn.rules.list.length, stored: valuesInEffect(base, revision.values) }
    return Effect.succeed(activationOf(node, planForAccessRules(node.currentSettings, rules)))
  }
})

const obstacleTo = (node: Parts<"nodeSettings">, keys: ReadonlyArray<string>): string | undefined => {
  const { inForce: { base }, mode } = node.nodeSettings
  for (const key of keys) {
    const origin = fixedAt(base, key)
    if (origin !== undefined) return `${key} is set by ${origin}, so it can only be changed there. It needs this value:`
  }
  if (mode === "on") return undefined
  const reason = readOnlyBecause(node) ??
    `This node ignores stored settings, because admin.stored_settings is "${mode}".`
  return `${reason} The settings file needs these lines:`
}

const activationOf = (node: Parts<"nodeSettings">, { consequences, forConnected, set }: Plan): Activation => {
  const keys = Object.keys(set)
  const change = { revision: node.nodeSettings.revisions.latest.number, set }
  if (keys.length === 0) return { active: true, change, toml: "", consequences: [] }
  const obstacle = obstacleTo(node, keys)
  return {
    active: false,
    change,
    toml: treeToToml(storedSource(new Map(Object.entries(set))).tree),
    consequences: [...consequences, ...forConnected],
    ...(obstacle === undefined ? {} : { obstacle })
  }
}
