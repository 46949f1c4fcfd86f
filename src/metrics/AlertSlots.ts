// Decides which subjects of one kind get an alert of their own. Each tenant has its own limit, because a displaced alert
// ends although its cause lasts. The largest tenant gives way only when several have filled their shares.
import { BoundedMap } from "../base/std/BoundedMap.ts"
import type { ShareOwner } from "../base/std/Shares.ts"
import { shownTenant } from "../config/sessionIds.ts"
import { tenantOfTopic } from "../config/tenantNames.ts"
import { parseSharedFilter } from "../mqtt/Topic.ts"

/** The subject of the alert that counts for all subjects above the limits. No client id has a null character. */
export const otherSubjects = "\0"

const noSlot = "\0no slot\0"
const topicMark = "\0topic\0"

/** Marks a subject that takes no slot. The check has to bound these itself. */
export const withoutSlot = (shown: string): string => noSlot + shown
/** Marks the id of a device as a topic. A client can choose any id, so an id without the mark names no tenant. */
export const asTopic = (shown: string): string => topicMark + shown
export const shownSubject = (subject: string): string => subject.replace(noSlot, "").replace(topicMark, "")
const takesNoSlot = (subject: string): boolean => subject === otherSubjects || subject.startsWith(noSlot)

/** The limit for each tenant, and for all subjects without a tenant. */
export const maxSubjects = 100
export const maxSubjectsOfAll = 500

export interface Subject {
  readonly subject: string
  readonly clientId?: string | undefined
}

/** An alert belongs to the tenant of its client. Without a client, its subject may be a topic or a shared group. */
export const tenantOfAlert = ({ clientId, subject }: Subject): ShareOwner => {
  if (subject.startsWith(topicMark)) return tenantOfTopic(shownSubject(subject))
  return clientId === undefined ? tenantOfTopic(parseSharedFilter(subject)?.filter ?? "") : shownTenant(clientId).tenant
}

/** The keys are the subjects. */
export class AlertSlots<A extends Subject> extends BoundedMap<string, A> {
  constructor() {
    super(Infinity, (subject, one) => takesNoSlot(subject) ? otherSubjects : tenantOfAlert(one))
  }

  hasRoomFor(one: Subject): boolean {
    if (takesNoSlot(one.subject)) return true
    const tenant = tenantOfAlert(one)
    return this.countOf(tenant) < maxSubjects && (!this.isFull || this.victimFor(tenant) !== undefined)
  }

  /** The caller checks `hasRoomFor`. Returns the entry that has lost its slot. */
  put(one: A): A | undefined {
    const needsSlot = this.isFull && !takesNoSlot(one.subject) && !this.has(one.subject)
    const victim = needsSlot ? this.victimFor(tenantOfAlert(one)) : undefined
    this.set(one.subject, one)
    if (victim === undefined) return undefined
    const displaced = this.get(victim)
    this.delete(victim)
    return displaced
  }

  /** Returns false if the entry would displace another, or has no room. */
  putIfFree(one: A): boolean {
    const isFree = !this.isFull && this.hasRoomFor(one)
    if (isFree) this.put(one)
    return isFree
  }

  private get isFull(): boolean {
    return this.size - this.countOf(otherSubjects) >= maxSubjectsOfAll
  }
}
