// A vacancy is the place of a member whose store was adopted. Its recovery broker leaves the cluster in good order, so
// only this record shows that the cluster has lost a node. All nodes share it.
// Invariant: a vacancy ends only if its node returns, a new node replaces it, or an operator removes it.
import { Schema } from "effect"
import { ascending } from "../../base/std/collections.ts"
import { jsonCodec, type RecordKind } from "../../store/RecordKind.ts"
import type { NamedRecords } from "../../store/ReplicatedRecords.ts"
import type { PreparedNode } from "./ClusteredNode.ts"

const Vacancy = Schema.Struct({
  name: Schema.String,
  /** The epoch of the process that is gone. Another node may still have its link. */
  epoch: Schema.Finite,
  /** The workers of one node have the same. */
  machine: Schema.String,
  /** In ms since 1970. */
  since: Schema.Finite,
  was_stopped: Schema.Boolean,
  /** The members that do not replace it: those that it has known, and those that have replaced another one since. */
  known: Schema.Array(Schema.String)
})
export type Vacancy = typeof Vacancy.Type

export const vacancyKind: RecordKind<Vacancy> = {
  name: "cluster_vacancy",
  title: "adopted members",
  since: "0.5.0",
  codec: jsonCodec(Vacancy),
  limit: ({ cluster }) => cluster.maxMembers,
  share: { by: "operator" },
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true,
  export: "silent"
}

type Node = Pick<PreparedNode, "introductions" | "links" | "membership">

/** Ends the vacancies that are filled. Each node comes to the same result, so none has to lead. */
export const fillVacancies = (vacancies: NamedRecords<Vacancy>, { introductions, links, membership }: Node): void => {
  if (vacancies.size === 0) return
  const { machines } = membership
  const running = [links.self, ...[...links.peers.values()].filter(({ name }) => introductions.isOwnProcess(name))]
    .filter(({ epoch, name }) => vacancies.find(name)?.epoch !== epoch)
    .map(({ name }) => name)
    .sort()
  const open = () =>
    [...vacancies.all()].sort((one, other) => one.since - other.since || ascending(one.name, other.name))
  for (const { machine, name } of open()) {
    if (running.some((one) => one === name || machines.machineOf(one) === machine)) vacancies.remove(name)
  }
  for (const name of running) {
    const replaceable = open().filter(({ known }) => !known.some((one) => machines.areSame(one, name)))
    const filled = replaceable.filter(({ machine }) => machine === replaceable[0]?.machine)
    // Other nodes have to learn this first. Otherwise they would let the new node fill a second vacancy.
    for (const one of replaceable) if (!filled.includes(one)) vacancies.put({ ...one, known: [...one.known, name] })
    for (const one of filled) vacancies.remove(one.name)
  }
}
