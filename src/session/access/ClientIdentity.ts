// The client of a session as the access rules know it, with the mount point of its topics. Plain data.
import type { Subject } from "../../access/rules/Rule.ts"

export interface ClientIdentity {
  readonly subject: Subject
  readonly mountpoint: string
}

/** Returns true if the access rules cannot distinguish the two clients. */
export const isSameClient = (a: ClientIdentity, b: ClientIdentity): boolean =>
  a.mountpoint === b.mountpoint && a.subject.clientId === b.subject.clientId &&
  a.subject.userName === b.subject.userName && a.subject.address === b.subject.address &&
  a.subject.listener === b.subject.listener && a.subject.certificateName === b.subject.certificateName &&
  a.subject.superuser === b.subject.superuser && a.subject.rules === b.subject.rules
