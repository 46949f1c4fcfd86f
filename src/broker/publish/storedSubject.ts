// Describes an absent publisher (absentPublisher.ts) in a text for the store. The text has the attributes that
// the access rules need, and the mount point in the topic. If the client has access rules of its own (from
// its token), only their decision on this message is stored. Attributes that are not in the text are unknown.
import { anyQoS, nobodyKnown, type RuleFile, type Subject, unmountedTopic } from "../../access/rules/Rule.ts"
import { RuleSet } from "../../access/rules/RuleSet.ts"
import { tryOr } from "../../base/std/errors.ts"
import { shownId, tenantOfSession } from "../../config/sessionIds.ts"
import { tenantsRoot } from "../../config/tenantNames.ts"
import { ownerOf, verifiedUserName } from "../../metrics/ledger/Owner.ts"
import type { Will } from "../../mqtt/Packet.ts"

type Published = Pick<Will, "aclTopics" | "qos" | "retain" | "topic">

const byField = 7
const nodeField = 8
const ownerField = 9
const claimsField = 10
const certificateField = 11
const leakEpochField = 12
const sourceField = 13
const bridgeField = 14

/** "" means that only the client id is known. */
export const subjectText = (subject: Subject | undefined, mountpoint: string, message: Published): string => {
  const { address, certificateName, listener, superuser, userName } = subject ?? nobodyKnown("")
  const fields: Array<string | number | boolean | null> = [
    userName ?? null,
    listener ?? null,
    address ?? null,
    certificateName ?? null,
    superuser,
    mountpoint
  ]
  const own = subject === undefined ? undefined : ownDecision(subject, mountpoint, message)
  if (own !== undefined) fields.push(own)
  // When the message is published, the broker asks this authenticator again about the client.
  // The owner of a tenant's client does not show that a certificate has proved its name, so "anonymous" would deny that.
  const isCertified = subject?.by === "anonymous" && subject.tenant !== undefined &&
    verifiedUserName(subject) !== undefined
  if (subject?.by !== undefined && (superuser || !isCertified)) fields[byField] = subject.by
  // A client without a login or a grant must not reach a tenant that is added meanwhile.
  const isFenced = subject !== undefined && subject.tenant === undefined && message.topic.includes(tenantsRoot)
  // The other fields show neither an API key nor that a user name is unverified.
  if (subject?.owner !== undefined || (subject?.by === "anonymous" && userName !== undefined)) {
    fields[ownerField] = ownerOf(subject)
  }
  if (subject?.claims !== undefined) fields[claimsField] = subject.claims
  if (subject?.certificateId !== undefined) fields[certificateField] = subject.certificateId
  if (subject?.leakEpoch !== undefined) fields[leakEpochField] = subject.leakEpoch
  if (isFenced && subject.source !== undefined) fields[sourceField] = subject.source
  if (subject?.isBridge === true) fields[bridgeField] = true
  const says = own !== undefined || fields.some((field) => field !== null && field !== false && field !== "")
  return says ? JSON.stringify(fields) : ""
}

/** Adds the node of the will's connection. Only a will that has moved to another node needs it. */
export const withNode = (text: string, node: string | undefined): string =>
  node === undefined ? text : JSON.stringify(Object.assign([...fieldsOf(text)], { [nodeField]: node }))

export const storedNode = (text: string): string | undefined => {
  const node = fieldsOf(text)[nodeField]
  return typeof node === "string" ? node : undefined
}

/** A client of which only the id of its session is known. That id has the tenant. */
export const subjectOfSession = (sessionId: string): Subject => {
  const [subject, tenant] = [nobodyKnown(shownId(sessionId)), tenantOfSession(sessionId)]
  return tenant === undefined ? subject : { ...subject, tenant }
}

export const storedSubject = (
  text: string,
  sessionId: string
): { readonly subject: Subject; readonly mountpoint: string } => {
  const fields = fieldsOf(text)
  const at = (index: number) => {
    const field = fields[index]
    return typeof field === "string" ? field : undefined
  }
  const subject: Subject = {
    ...subjectOfSession(sessionId),
    userName: at(0),
    listener: at(1),
    address: at(2),
    certificateName: at(3),
    superuser: fields[4] === true,
    rules: typeof fields[6] === "boolean" ? decided(fields[6]) : undefined,
    by: at(byField),
    ...(at(sourceField) === undefined ? {} : { source: at(sourceField) }),
    ...(at(ownerField) === undefined ? {} : { owner: at(ownerField) }),
    ...(at(claimsField) === undefined ? {} : { claims: at(claimsField) }),
    ...(at(certificateField) === undefined ? {} : { certificateId: at(certificateField) }),
    ...(fields[bridgeField] === true ? { isBridge: true } : {}),
    ...(typeof fields[leakEpochField] === "number" ? { leakEpoch: fields[leakEpochField] } : {})
  }
  return { subject, mountpoint: at(5) ?? "" }
}

/** Returns the decision of the client's own rules. Undefined: the client has none, or they do not decide. */
const ownDecision = (subject: Subject, mountpoint: string, message: Published): boolean | undefined => {
  if (subject.rules === undefined) return undefined
  const rules = new RuleSet(subject.rules).for(subject)
  const { aclTopics = [unmountedTopic(mountpoint, message.topic)], qos, retain } = message
  const decisions = aclTopics.map((topic) => rules.publish(topic, qos, retain)?.allowed)
  return decisions.includes(false) ? false : decisions.includes(undefined) ? undefined : true
}

const decided = (allowed: boolean): RuleFile => ({
  file: "the client's own rules at its CONNECT",
  dialect: "first_match",
  rules: [{
    effect: allowed ? "allow" : "deny",
    who: { _tag: "All" },
    action: "publish",
    topics: undefined,
    qos: anyQoS,
    retain: undefined,
    line: 0
  }]
})

const fieldsOf = (text: string): ReadonlyArray<unknown> => {
  if (text === "") return []
  const fields: unknown = tryOr(() => JSON.parse(text), [])
  return Array.isArray(fields) ? fields : []
}
