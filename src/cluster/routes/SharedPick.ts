// Chooses the node that gets a message of a shared group with members on several nodes. The publisher's node chooses by
// the number of members that each node has. The chosen node then chooses one of its members. Plain code, owned by
// ClusterRoutes. Nodes with a connected member come first, and a node is always found if one has a member.
import { fnv1a, mixed } from "../../base/std/hash.ts"
import { type Random, tiesMessages } from "../../broker/router/SharedGroup.ts"
import type { SharedStrategy } from "../../config/Settings.ts"
import type { Message } from "../../mqtt/Message.ts"
import type { NodeMembers, RemoteGroup } from "./RemoteTable.ts"
import { backlogBit, connectedOf, membersOf } from "./routeRows.ts"

/** The number that stands for this node. */
export const here = -1

export interface Nodes {
  nameOf(number: number): string
  /** True if there is a link to the node, so that messages arrive at once. */
  isUp(number: number): boolean
}

export interface Choice {
  /** Do not choose this node. */
  readonly notHere?: boolean
  /** Choose only a node with a connected member. */
  readonly onlyConnected?: boolean
  readonly except?: ReadonlyArray<number>
}

interface Candidate {
  readonly node: number
  readonly weight: number
  readonly turns: { turn: number }
}

const noChoice: Choice = {}

export class SharedPick {
  strategy: SharedStrategy
  private readonly random: Random
  private readonly nodes: Nodes

  constructor(strategy: SharedStrategy, random: Random, nodes: Nodes) {
    this.strategy = strategy
    this.random = random
    this.nodes = nodes
  }

  get tiesMessages(): boolean {
    return tiesMessages(this.strategy)
  }

  /** True if all nodes choose the same node for a message. */
  get isByHash(): boolean {
    return this.strategy === "hash_clientid" || this.strategy === "hash_topic"
  }

  /** Returns a reachable node on which older messages of the group wait. */
  nodeWithBacklog(group: RemoteGroup): number | undefined {
    for (const { node, state } of group.nodes) if ((state & backlogBit) !== 0 && this.nodes.isUp(node)) return node
    return undefined
  }

  /**
   * `ownState` describes the members of this node as its peers know them. 0: there are none. Returns undefined if no
   * node has a member.
   */
  node(group: RemoteGroup, ownState: number, message: Message, choice: Choice = noChoice): number | undefined {
    const { except, notHere = false, onlyConnected = false } = choice
    const others = except === undefined ? group.nodes : group.nodes.filter(({ node }) => !except.includes(node))
    const up = others.filter(({ node }) => this.nodes.isUp(node))
    const connected = candidates(up, connectedIn, notHere ? 0 : connectedOf(ownState), group)
    if (connected.length > 0) return this.choose(group, connected, message)
    if (onlyConnected) return undefined
    // No member is connected. The messages wait on one node, so that they keep their order: on this one, if possible.
    if (!notHere && membersOf(ownState) > 0) return here
    const waiting = candidates(up.length > 0 ? up : others, membersIn, 0, group)
    return waiting.length > 0 ? this.byHash(waiting, group.key) : undefined
  }

  private choose(group: RemoteGroup, candidates: ReadonlyArray<Candidate>, message: Message): number {
    const [first] = candidates
    if (first !== undefined && candidates.length === 1) return first.node
    switch (this.strategy) {
      case "local":
        return candidates.some(({ node }) => node === here) ? here : nextInTurn(candidates)
      case "round_robin":
        return nextInTurn(candidates)
      case "random":
        return this.byChance(candidates)
      case "hash_clientid":
        return this.byHash(candidates, message.publisher)
      case "hash_topic":
        return this.byHash(candidates, message.topic)
      case "sticky": {
        const { favourite } = group
        if (favourite !== undefined && candidates.some(({ node }) => node === favourite)) return favourite
        return group.favourite = this.byChance(candidates)
      }
    }
  }

  private byChance(candidates: ReadonlyArray<Candidate>): number {
    let left = this.random() * candidates.reduce((sum, { weight }) => sum + weight, 0)
    for (const { node, weight } of candidates) if ((left -= weight) < 0) return node
    return candidates[candidates.length - 1]?.node ?? here
  }

  /**
   * Weighted rendezvous hashing: all nodes choose the same node. If a node joins or leaves, only its own share of the
   * keys moves.
   */
  private byHash(candidates: ReadonlyArray<Candidate>, key: string): number {
    let chosen = here
    let best = -Infinity
    let bestName = ""
    for (const { node, weight } of candidates) {
      const name = this.nodes.nameOf(node)
      const score = -weight / Math.log((hashOf(`${name}\0${key}`) + 0.5) / 0x1_0000_0000)
      if (score < best || (score === best && name > bestName)) continue
      best = score
      bestName = name
      chosen = node
    }
    return chosen
  }
}

const connectedIn = ({ connected }: NodeMembers): number => connected
const membersIn = ({ all }: NodeMembers): number => all

const candidates = (
  nodes: ReadonlyArray<NodeMembers>,
  weightOf: (members: NodeMembers) => number,
  own: number,
  group: RemoteGroup
): ReadonlyArray<Candidate> => {
  const found: Array<Candidate> = own > 0 ? [{ node: here, weight: own, turns: group.ownTurn }] : []
  for (const members of nodes) {
    const weight = weightOf(members)
    if (weight > 0) found.push({ node: members.node, weight, turns: members })
  }
  return found
}

/** Smooth weighted round-robin: each node gets turns in proportion to its members, but never many in a row. */
const nextInTurn = (candidates: ReadonlyArray<Candidate>): number => {
  let total = 0
  let chosen: Candidate | undefined
  for (const candidate of candidates) {
    total += candidate.weight
    candidate.turns.turn += candidate.weight
    if (chosen === undefined || candidate.turns.turn > chosen.turns.turn) chosen = candidate
  }
  if (chosen === undefined) return here
  chosen.turns.turn -= total
  return chosen.node
}

/** Returns 32 bits. Each of them depends on the whole text. */
const hashOf = (text: string): number => mixed(fnv1a(text))
