// Makes the result for a topic that several filters match: one route for each subscriber, and all shared groups. Used
// by the RouteTable. The cost is linear in the number of routes and groups, even if one client has thousands of
// overlapping filters.
import type { FilterSubscribers } from "./FilterSubscribers.ts"
import { noGroups, noRoutes } from "./Matches.ts"
import { Route, type Subscriber } from "./Route.ts"
import type { SharedGroup } from "./SharedGroup.ts"

/** The subscribers of one filter. Most filters have one subscriber and no group. Then this is only the route. */
export type Leaf = Route | FilterSubscribers

/** Up to this many routes are searched one by one for a subscriber. */
export const searched = 16

export const groupsOf = (found: ReadonlyArray<Leaf>): ReadonlyArray<SharedGroup> => {
  let groups: Array<SharedGroup> | undefined
  for (const leaf of found) {
    if (leaf instanceof Route) continue
    for (const group of leaf.groups) (groups ??= []).push(group)
  }
  return groups ?? noGroups
}

/**
 * One route per subscriber [MQTT-3.3.5-1]. The filter with the most subscribers is the base. The subscribers of the
 * other filters are merged into a copy of it. If the others have none, the base itself is returned.
 */
export const mergedRoutes = (found: ReadonlyArray<Leaf>): ReadonlyArray<Route> => {
  let base: FilterSubscribers | undefined
  for (const leaf of found) {
    if (!(leaf instanceof Route) && leaf.size > (base?.size ?? 0)) base = leaf
  }
  let merged: Array<Route> | undefined
  let added: Map<Subscriber, number> | undefined
  /** All routes of subscribers that have several, by position. Each subscriber's routes are merged once, at the end. */
  let overlaps: Map<number, [Route, ...Array<Route>]> | undefined
  const baseCount = base?.size ?? 0
  const take = (route: Route): void => {
    merged ??= base === undefined ? [] : base.routes.slice()
    let position = -1
    if (merged.length <= searched) {
      position = merged.findIndex((other) => other.subscriber === route.subscriber)
    } else {
      if (added === undefined) {
        added = new Map()
        for (let index = baseCount; index < merged.length; index++) {
          const other = merged[index]
          if (other !== undefined) added.set(other.subscriber, index)
        }
      }
      position = added.get(route.subscriber) ?? base?.positionOf(route.subscriber) ?? -1
    }
    const other = merged[position]
    if (other === undefined) {
      added?.set(route.subscriber, merged.length)
      merged.push(route)
      return
    }
    const several = (overlaps ??= new Map()).get(position)
    if (several === undefined) overlaps.set(position, [other, route])
    else several.push(route)
  }
  for (const leaf of found) {
    if (leaf === base) continue
    if (leaf instanceof Route) take(leaf)
    else for (const route of leaf.routes) take(route)
  }
  if (merged === undefined) return base?.handOut() ?? noRoutes
  for (const [position, routes] of overlaps ?? []) merged[position] = Route.merge(routes)
  return merged
}
