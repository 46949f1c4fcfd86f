// Checks the invariants of src/broker/router: the trie, the route table, its shared groups and its cache.
import { isSystemTopic, matches } from "../../../src/mqtt/Topic.ts"
import { Route } from "../../../src/broker/router/Route.ts"
import { rule, same } from "./rule.ts"

export const checkTrie = (trie): void => {
  let nodes = 0
  let values = trie.exact.size
  const visit = (node) => {
    const children = [...node.children()]
    if (node.slots !== undefined) {
      rule(children.length * 4 <= node.slots.length * 3, "a table of children is at most three quarters full")
    }
    if (node.plus !== undefined) children.push(node.plus)
    same(node.childCount, children.length, "the number of children of a trie node")
    rule(node === trie.root || node.hasValue || children.length >= 2, "a trie node has a value or two children")
    values += Number(node.value !== undefined) + Number(node.rest !== undefined)
    for (const child of children) {
      rule(node.childOf(child.label, 0, child.label.length) === child, "the first level of a child finds this child")
      nodes++
      visit(child)
    }
  }
  visit(trie.root)
  same(trie.nodes, nodes, "the number of trie nodes")
  same(trie.size, values, "the number of filters")
}

/** For FilterSubscribers and SharedGroup. */
const checkMembers = ({ positions, routes }): void => {
  rule(new Set(routes.map((route) => route.subscriber)).size === routes.length, "a list has each subscriber once")
  if (positions === undefined) return
  same(positions.size, routes.length, "the size of the index of subscribers")
  routes.forEach((route, at) => same(positions.get(route.subscriber), at, "the position of a subscriber"))
}

const checkMatches = (topic, result, entries): void => {
  const qosBySubscriber = new Map()
  const groups = new Set()
  for (const { filter, route: { group, qos, subscriber } } of entries) {
    if (!matches(filter, topic)) continue
    if (group !== undefined) groups.add(group)
    else qosBySubscriber.set(subscriber, Math.max(qos, qosBySubscriber.get(subscriber) ?? 0))
  }
  same(result.routes.length, qosBySubscriber.size, "the number of routes in a cached result")
  for (const { qos, subscriber } of result.routes) same(qos, qosBySubscriber.get(subscriber), "a cached QoS")
  same(result.groups.length, groups.size, "the number of groups in a cached result")
  rule(result.groups.every((group) => groups.has(group)), "a cached result has the current groups")
}

/** Returns all routes of the table. */
export const checkRouteTable = (table): Array<Route> => {
  const entries = []
  for (const trie of [table.trie, table.localTrie]) {
    checkTrie(trie)
    for (const filter of trie.filters()) {
      const leaf = trie.get(filter)
      if (leaf instanceof Route) {
        entries.push({ filter, route: leaf })
        continue
      }
      rule(!leaf.isEmpty && leaf.groups.every(({ size }) => size > 0), "each filter and each group has a subscriber")
      for (const list of [leaf, ...leaf.groups]) {
        checkMembers(list)
        for (const route of list.routes) entries.push({ filter, route })
      }
    }
  }
  const routes = entries.map(({ route }) => route)
  same(table.size, routes.length, "the number of subscriptions")
  same(table.sharedSize, routes.filter(({ group }) => group !== undefined).length, "the number of shared subscriptions")
  same(table.wantsSystem, entries.some(({ filter }) => isSystemTopic(filter)), "wantsSystem")
  rule(table.cache.size <= table.topicCache, "the topic cache keeps its limit")
  for (const [topic, result] of table.cache) {
    rule(result.table === table, "a cached result is valid")
    checkMatches(topic, result, entries)
  }
  return routes
}
