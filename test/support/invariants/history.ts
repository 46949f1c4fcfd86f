// Checks the invariants of src/metrics: the limits of the events of clients, and their order of removal.
import { rule, same, sum } from "./rule.ts"

const checkChain = ({ bytes, count, newest, oldest }, { limits, subjects }) => {
  const linked = []
  for (let events = oldest; events !== undefined; events = events.newer) {
    rule(events.older === linked.at(-1), "a client of the history knows its neighbour")
    rule(subjects.get(events.subject) === events, "the history finds each of its clients")
    rule(events.list.length <= limits.events, "history.events holds")
    rule(events.list.every(({ isKept }) => isKept), "the history has no removed event")
    linked.push(events)
  }
  rule(newest === linked.at(-1), "the history knows its newest client")
  same(count.amount, linked.length, "the number of a tenant's clients in the history")
  same(bytes.amount, sum(linked, (events) => events.bytes), "a tenant's memory of the history")
  return linked
}

const checkSubjects = ({ bytes: { amount: bytes }, chains, limits, subjects }): void => {
  const linked = [...chains.values()].flatMap((chain) => checkChain(chain, { limits, subjects }))
  same(subjects.size, linked.length, "the number of clients in the history")
  same(bytes, sum(linked, (events) => events.bytes), "the memory of the history")
  rule(subjects.size <= limits.clients, "history.clients holds")
  rule(bytes <= limits.maxMemoryBytes, "history.max_memory holds")
}

export const checkHistory = ({ addresses, clients }): void => {
  checkSubjects(clients)
  checkSubjects(addresses)
}
