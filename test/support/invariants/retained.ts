// Checks the invariants of src/broker/retain: the shape of the tree, its sums and the limits.
import { ownerOf } from "../../../src/metrics/ledger/Owner.ts"
import { wholeSize } from "../../../src/mqtt/Message.ts"
import { rule, same, sum } from "./rule.ts"

export const checkRetainedTree = (tree): void => {
  const nodes = []
  const childrenOf = (node) => node.only === undefined ? [...node.children?.values() ?? []] : [node.only]
  const visit = (node, topic) => {
    nodes.push(node)
    const children = childrenOf(node)
    if (node.message === undefined) rule(children.length > 0, "a retained node has a message or one below it")
    else same(node.message.topic, topic, "the topic of a retained message")
    for (const child of children) visit(child, `${topic}/${child.level}`)
  }
  for (const child of childrenOf(tree.root)) visit(child, child.level)
  const full = nodes.filter(({ message }) => message !== undefined)
  same(tree.nodes, nodes.length, "the number of retained nodes")
  same(tree.size, full.length, "the number of retained messages")
  same(tree.payloadBytes, sum(full, ({ message }) => message.payloadLength), "the size of retained payloads")
  same(
    tree.tallies.bytes.total,
    sum(full, ({ message }) => wholeSize(message)),
    "the size of retained packets"
  )
  for (const [owner, own] of Map.groupBy(full, ({ message }) => ownerOf(message.origin))) {
    same(tree.tallies.messages.of(owner), own.length, "the retained messages of an owner")
  }
  same(tree.expiring, full.filter(({ expiresAt }) => expiresAt !== 0).length, "the number of expiring messages")
}

export const checkRetainer = ({ settings, system, tree }): void => {
  checkRetainedTree(tree)
  checkRetainedTree(system)
  rule(tree.size <= (settings.maxMessages || Infinity), "retain.max_messages holds")
}
