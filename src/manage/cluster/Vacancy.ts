// A vacancy is the place of a member whose store was adopted. Its recovery broker leaves the cluster in good order, so
// only this record shows that the cluster has lost a node. All nodes share it.
// Invariant: a vacancy ends only if its node returns, a new node replaces it, or an operator removes it.
// The record of a filled vacancy stays, so that the same node does not fill one that is recorded later.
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
  known: Schema.Array(Schema.String),
  /** The node that has returned or replaced it. Without one, the vacancy is open. */
  filled_by: Schema.optionalKey(Schema.String)
})
export type Vacancy = typeof Vacancy.Type

export const vacancyKind: RecordKind<Vacancy> = {
  name: "cluster_vacancy",
  title: "adopted members",
  codec: jsonCodec(Vacancy),
  limit: ({ cluster }) => cluster.maxMembers,
  share: { by: "operator" },
  join: { needsConsent: () => false, kept: () => [] },
  deletion: "expires",
  damage: "report",
  backup: "whole",
  isExpendable: true
}

/** The oldest comes first. */
export const openVacancies = (vacancies: NamedRecords<Vacancy>): ReadonlyArray<Vacancy> =>
  [...vacancies.all()].filter(({ filled_by }) => filled_by === undefined)
    .sort((one, other) => one.since - other.since || ascending(one.name, other.name))

export const isVacant = (vacancies: NamedRecords<Vacancy>, name: string): boolean =>
  vacancies.hasKey(name) && vacancies.find(name)?.filled_by === undefined

/** After a failed adoption, the first record stays. `isMember` is false for a node that has left. */
export const addVacancy = (
  vacancies: NamedRecords<Vacancy>,
  vacancy: Vacancy,
  isMember: (name: string) => boolean
): void => {
  if (isVacant(vacancies, vacancy.name)) return
  const known = new Set(vacancy.known)
  for (const { filled_by, name } of [...vacancies.all()]) {
    // A node that has filled another vacancy, or will fill its own when it returns, is no replacement.
    if (filled_by === undefined || isMember(filled_by)) known.add(filled_by ?? name)
    if (filled_by !== undefined && (vacancies.isFull || !isMember(filled_by))) vacancies.remove(name)
  }
  if (!vacancies.isFull) vacancies.put({ ...vacancy, known: [...known] })
}

type Node = Pick<PreparedNode, "introductions" | "links" | "membership">

/** Ends the vacancies that are filled. Each node comes to the same result, so none has to lead. */
export const fillVacancies = (vacancies: NamedRecords<Vacancy>, { introductions, links, membership }: Node): void => {
  if (openVacancies(vacancies).length === 0) return
  const { machines } = membership
  const running = [links.self, ...[...links.peers.values()].filter(({ name }) => introductions.isOwnProcess(name))]
    .filter(({ epoch, name }) => vacancies.find(name)?.epoch !== epoch)
    .map(({ name }) => name)
    .sort()
  for (const vacancy of openVacancies(vacancies)) {
    const returned = running.find((one) => one === vacancy.name || machines.machineOf(one) === vacancy.machine)
    if (returned !== undefined) vacancies.put({ ...vacancy, filled_by: returned })
  }
  for (const name of running) {
    const replaceable = openVacancies(vacancies).filter(({ known }) =>
      !known.some((one) => machines.areSame(one, name))
    )
    const filled = replaceable.filter(({ machine }) => machine === replaceable[0]?.machine)
    // Other nodes have to learn this first. Otherwise they would let the new node fill a second vacancy.
    for (const one of replaceable) if (!filled.includes(one)) vacancies.put({ ...one, known: [...one.known, name] })
    for (const one of filled) vacancies.put({ ...one, filled_by: name })
  }
}
