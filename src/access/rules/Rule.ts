// An access rule as plain data, the same for all file formats. The parsers make rules, RuleSet.ts evaluates them.
// Every rule has the file and the line that it comes from, so a decision can be traced to it.
import { type TenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import type { KeptLogin } from "../authentication/KeptLogin.ts"
import type { Signer } from "../tokens/claims.ts"
import type { AddressRange } from "./AddressRange.ts"
import { claimValues } from "./clientClaims.ts"
import type { NamePattern } from "./NamePattern.ts"

export type RuleEffect = "allow" | "deny"
export type Action = "publish" | "subscribe"

/** The clients that a rule is about. */
export type Who =
  | { readonly _tag: "All" }
  | { readonly _tag: "User"; readonly name: string }
  | { readonly _tag: "Client"; readonly clientId: string }
  | { readonly _tag: "UserPattern"; readonly pattern: NamePattern }
  | { readonly _tag: "ClientPattern"; readonly pattern: NamePattern }
  | { readonly _tag: "Address"; readonly range: AddressRange }
  | { readonly _tag: "Listener"; readonly name: string }
  | { readonly _tag: "CertificateName"; readonly commonName: string }
  /** The name "*" stands for every tenant. */
  | { readonly _tag: "Tenant"; readonly name: string }
  /** The claim of the client's token has one of these values. */
  | { readonly _tag: "Claim"; readonly name: string; readonly values: ReadonlySet<string> }
  /** A client without a user name. */
  | { readonly _tag: "Anonymous" }
  | { readonly _tag: "And"; readonly all: ReadonlyArray<Who> }
  | { readonly _tag: "Or"; readonly any: ReadonlyArray<Who> }

export interface TopicSpec {
  readonly filter: string
  /** True for `{eq, "…"}`: the topic is the text itself, and its wildcards are plain characters. */
  readonly exact: boolean
  /** Where %u and %c stand for the user name and the client id: only as whole levels, anywhere, or nowhere. */
  readonly placeholders: "levels" | "anywhere" | "none"
  /** Only for a topic with `${claim:NAME}` (claimTopics.ts). Then `filter` is its text as it was written. */
  readonly levels?: ReadonlyArray<string | ClaimLevel>
}

export interface ClaimLevel {
  readonly prefix: string
  readonly claim: string
  readonly suffix: string
}

export interface Rule {
  readonly effect: RuleEffect
  readonly who: Who
  readonly action: Action | "pubsub"
  /** Undefined means every topic, including those that begin with "$". */
  readonly topics: ReadonlyArray<TopicSpec> | undefined
  /** Bit n stands for QoS n. 7 means any. */
  readonly qos: number
  /**
   * Undefined means with or without RETAIN. A SUBSCRIBE has no RETAIN, so a rule with this condition is only about
   * PUBLISH.
   */
  readonly retain: boolean | undefined
  /** The rule binds everybody in a tenant (BindingRules.ts). */
  readonly isBinding?: true
  readonly line: number
}

export const anyQoS = 7

/** The rules of one file, in the order in which they are evaluated. */
export interface RuleFile {
  readonly file: string
  readonly rules: ReadonlyArray<Rule>
  /**
   * Says what happens if no rule matches. With "first_match" the next source is asked. With "mosquitto" the action is
   * denied. That dialect differs in two more ways. A pattern denies a client whose name contains a wildcard. A filter
   * that is wider than the client's rights can be granted, and then each message is checked (`ClientRules.wider`).
   */
  readonly dialect: "first_match" | "mosquitto"
}

export interface RuleError {
  readonly line: number
  readonly message: string
}

export const formatRuleError = (file: string, { line, message }: RuleError): string => `${file}:${line}: ${message}`

export interface ParsedRules {
  readonly rules: RuleFile
  /** If there is an error, `rules` must not be used. */
  readonly errors: ReadonlyArray<RuleError>
}

/** The client of one connection, as the rules see it. */
export interface Subject {
  readonly clientId: string
  /** For a client of a tenant it is qualified, as in "acme/dev1". */
  readonly userName: string | undefined
  /** From the verified login. Undefined for the clients of the operator. */
  readonly tenant?: TenantKey | undefined
  /** The settings by which it has got its tenant. It is disconnected if they change. */
  readonly tenantSource?: string | undefined
  /** The address as the socket gives it. */
  readonly address: string | undefined
  readonly listener: string | undefined
  /** The common name in the client's certificate. */
  readonly certificateName: string | undefined
  readonly superuser: boolean
  /** True for a broker that connects as a bridge: bit 7 of its protocol level is set. */
  readonly isBridge?: boolean
  /** Set if its credential is only valid with this client id. It may then take the session of any other user. */
  readonly isBoundToClientId?: true
  /** Rules for this client alone. They are asked before all sources. */
  readonly rules?: RuleFile | undefined
  /** The authenticator that allowed the client. */
  readonly by?: string | undefined
  /** The issuer and serial number of its certificate (platform/revocation.ts). */
  readonly certificateId?: string | undefined
  /** Set if it has logged in after a leak of its credential (leaks/Leaks.ts). */
  readonly leakEpoch?: number | undefined
  /** The table of its token's issuer, or its foreign CAs (tenants/ClientCas.ts). Its grant follows from this and `by`. */
  readonly source?: string | undefined
  /** Set if it has logged in with a token. */
  readonly signer?: Signer | undefined
  /** Set if its user can be looked up again at a back end. */
  readonly login?: KeptLogin | undefined
  /** The owner, if the other fields do not show it (ledger/Owner.ts). */
  readonly owner?: string | undefined
  /** The claims of its token, as JSON (clientClaims.ts). */
  readonly claims?: string | undefined
}

export const nobodyKnown = (clientId: string): Subject => ({
  clientId,
  userName: undefined,
  address: undefined,
  listener: undefined,
  certificateName: undefined,
  superuser: false
})

/** A decision and where it comes from. Each rule has one object, so a decision allocates nothing. */
export interface Decision {
  readonly allowed: boolean
  /** The file that decided. Undefined if none did. */
  readonly file: string | undefined
  /** 0 means the file as a whole. */
  readonly line: number
  /** "acl.config:3", "authorization.no_match" or "superuser". */
  readonly by: string
  /**
   * True if a service or database did not respond, so that `acl_on_failure` or a later source has decided in its place.
   * Such a decision holds for one request, and changes nothing about existing subscriptions.
   */
  readonly sourceFailed?: true
  /** True if the access rule denies a filter as a text, with `eq`. It says nothing about the topics of that filter. */
  readonly isLiteral?: true
  /** True for a SUBSCRIBE that may match messages that the client may not read, so each message is checked. */
  readonly filtered?: true
}

/** The log names the topic that the client wrote, so a decision about its replacement has to name that. */
export const afterRewrite = (decision: Decision, topic: string): Decision => ({
  ...decision,
  by: `${decision.by}, after the rewrite to ${topic}`
})

/**
 * `ifUnknown` is the result if a condition cannot be checked. For example, a name may be too long for a regular
 * expression, or a claim may be missing.
 */
export const concerns = (who: Who, subject: Subject, ifUnknown: boolean): boolean => {
  switch (who._tag) {
    case "All":
      return true
    case "User":
      return subject.userName === who.name
    case "Client":
      return subject.clientId === who.clientId
    case "UserPattern":
      return subject.userName !== undefined && (who.pattern.matches(subject.userName) ?? ifUnknown)
    case "ClientPattern":
      return who.pattern.matches(subject.clientId) ?? ifUnknown
    case "Address":
      return subject.address !== undefined && who.range.contains(subject.address)
    case "Listener":
      return subject.listener === who.name
    case "CertificateName":
      return subject.certificateName === who.commonName
    case "Tenant":
      return subject.tenant !== undefined && (who.name === "*" || tenantNameOf(subject.tenant) === who.name)
    case "Claim": {
      const { isUnknown, texts } = claimValues(subject.claims, who.name)
      return texts.some((text) => who.values.has(text)) || (isUnknown && ifUnknown)
    }
    case "Anonymous":
      return subject.userName === undefined
    case "And":
      return who.all.every((one) => concerns(one, subject, ifUnknown))
    case "Or":
      return who.any.some((one) => concerns(one, subject, ifUnknown))
    default:
      return who satisfies never
  }
}

/** Returns the topic as the client wrote it, without its mount point. The access rules check this form. */
export const unmountedTopic = (mountpoint: string, topic: string): string =>
  mountpoint === "" ? topic : topic.slice(mountpoint.length)

/** An error quotes only the beginning of a long value. */
export const shortened = (text: string): string => text.length > 60 ? `${text.slice(0, 57)}...` : text

export const showValue = (value: unknown): string =>
  shortened(JSON.stringify(typeof value === "bigint" ? String(value) : value) ?? "nothing")

/**
 * One topic of one access rule, in the form that is looked up. RuleSet makes entries, TopicList and TopicIndex find
 * them. Of two matching entries, the one with the lower order decides.
 */
export interface RuleEntry {
  readonly decision: Decision
  /** Undefined means every topic. */
  readonly topic: TopicSpec | undefined
  /** True if the topic has a name or a claim of the client in it. */
  readonly isPersonal: boolean
  /** The condition that the client has to meet. Undefined: there is none, or the look-up has already checked it. */
  readonly who: Who | undefined
  /** The packets that the entry is about, one bit each: see publishBit and subscribeBit. */
  readonly packets: number
  /** The rank among all topics of all rules in the file. */
  readonly order: number
}

/** Bits 0 to 2 are the QoS of a PUBLISH without RETAIN, 3 to 5 of one with RETAIN, 6 to 8 of a SUBSCRIBE. */
export const publishBit = (qos: number, retain: boolean): number => 1 << (retain ? qos + 3 : qos)
export const subscribeBit = (qos: number): number => 1 << (qos + 6)

const everyPublish = 0b111_111

export const packetsOf = ({ action, qos, retain }: Pick<Rule, "action" | "qos" | "retain">): number => {
  const publishes = action === "subscribe" ? 0 : (retain === true ? 0 : qos) | (retain === false ? 0 : qos << 3)
  return publishes | (action === "publish" ? 0 : qos << 6)
}

export const everyPacket = packetsOf({ action: "pubsub", qos: anyQoS, retain: undefined })

/** Says whether QoS or RETAIN of a PUBLISH matter. */
export const isConditional = ({ packets }: RuleEntry): boolean =>
  (packets & everyPublish) !== 0 && (packets & everyPublish) !== everyPublish
