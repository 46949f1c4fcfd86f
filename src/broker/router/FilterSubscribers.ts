// The subscribers of one filter: normal subscribers and shared groups. Owned by the RouteTable. A filter with one
// subscriber has only a Route instead. Invariant: each subscriber is in `routes` once, and an array that was handed out
// is never changed.
import { invariant } from "../../base/std/invariant.ts"
import { noGroups } from "./Matches.ts"
import type { Route, Subscriber } from "./Route.ts"
import type { SharedGroup } from "./SharedGroup.ts"

/** Up to this many subscribers are searched one by one. With more there is an index. */
const searched = 8

export class FilterSubscribers {
  private list: Array<Route> = []
  private positions: Map<Subscriber, number> | undefined = undefined
  private handedOut = false
  private shared: Map<string, SharedGroup> | undefined = undefined
  private sharedList: ReadonlyArray<SharedGroup> | undefined = undefined

  get size(): number {
    return this.list.length
  }

  get isEmpty(): boolean {
    return this.list.length === 0 && this.shared === undefined
  }

  /** The caller may keep the array. The next change is made in a copy. */
  handOut(): ReadonlyArray<Route> {
    this.handedOut = true
    return this.list
  }

  /** The caller must read the array at once, because the next change modifies this array. */
  get routes(): ReadonlyArray<Route> {
    return this.list
  }

  get groups(): ReadonlyArray<SharedGroup> {
    return this.sharedList ??= this.shared === undefined ? noGroups : [...this.shared.values()]
  }

  /** Returns -1 if the session has not subscribed to this filter. */
  positionOf(subscriber: Subscriber): number {
    const positions = this.positions
    if (positions !== undefined) return positions.get(subscriber) ?? -1
    const list = this.list
    for (let position = 0; position < list.length; position++) {
      if (list[position]?.subscriber === subscriber) return position
    }
    return -1
  }

  routeAt(position: number): Route | undefined {
    return this.list[position]
  }

  /** Adds a subscriber that is not in the list yet. */
  add(route: Route): void {
    const list = this.changeable()
    this.positions?.set(route.subscriber, list.length)
    list.push(route)
    if (list.length > searched) {
      this.positions ??= new Map(list.map((entry, position) => [entry.subscriber, position]))
    }
  }

  replace(position: number, route: Route): void {
    this.changeable()[position] = route
  }

  /** Moves the last route to the free position. This is O(1), unless the array has to be copied first. */
  remove(position: number): void {
    const list = this.changeable()
    const gone = list[position]
    const last = list.pop()
    if (gone === undefined || last === undefined) return
    this.positions?.delete(gone.subscriber)
    if (last !== gone) {
      list[position] = last
      this.positions?.set(last.subscriber, position)
    }
    invariant((this.positions?.size ?? list.length) === list.length, "a filter has each subscriber once")
    if (list.length * 2 < searched) this.positions = undefined
    gone.release()
  }

  group(name: string): SharedGroup | undefined {
    return this.shared?.get(name)
  }

  addGroup(group: SharedGroup): void {
    this.shared ??= new Map()
    this.shared.set(group.name, group)
    this.sharedList = undefined
  }

  removeGroup(group: SharedGroup): void {
    this.shared?.delete(group.name)
    if (this.shared?.size === 0) this.shared = undefined
    this.sharedList = undefined
  }

  private changeable(): Array<Route> {
    if (this.handedOut) {
      this.list = this.list.slice()
      this.handedOut = false
    }
    return this.list
  }
}
