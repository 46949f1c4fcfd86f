// Reads private state that only tests need, so the broker has no methods for it.
import type { PasswordChecks } from "../../src/access/authentication/passwords/PasswordChecks.ts"
import type { RuleSet } from "../../src/access/rules/RuleSet.ts"
import type { Matches } from "../../src/broker/router/Matches.ts"
import type { RouteTable } from "../../src/broker/router/RouteTable.ts"

/** The checks that run or wait. */
export const checkCount = (checks: PasswordChecks): number =>
  checks["queue"]["running"] + checks["queue"]["waiters"].length

/** A topic that is in several tables counts several times. */
export const topicCount = (set: RuleSet): number =>
  set["named"]["kinds"].flatMap(({ tables }) => [...tables.values()]).reduce(
    (sum, { size }) => sum + size,
    set["common"].size
  )

/** The nodes of both tries. There are none if no subscription has a wildcard. */
export const nodeCount = (table: RouteTable): number => table["trie"].nodes + table["localTrie"].nodes

export const isValid = ({ table }: Matches): boolean => table !== undefined

export const isEmpty = ({ groups, routes }: Matches): boolean => routes.length === 0 && groups.length === 0
