import type { Subject } from "../access/rules/Rule.ts"
import type { Identity } from "../mqtt/Origin.ts"

/**
 * Returns the identity for the messages of a publisher. This is usually the subject itself, which costs no memory. But a
 * retained message outlives its publisher, and must not keep the publisher's own access rules in memory.
 */
export const originOf = (subject: Subject, sessionId: string): Identity =>
  subject.rules === undefined && subject.clientId === sessionId
    ? subject
    : Object.assign({}, subject, { clientId: sessionId, rules: undefined })
