// Tests a pasted token as a login would, and says what its client could do. It counts no guess and raises no alert.
// Invariant: the token is in no response, no log and no audit entry.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, type Schema } from "effect"
import { type Allow, type Credentials, deny } from "../../access/authentication/Authenticator.ts"
import { makeAuthenticator } from "../../access/authenticators/jwt/authenticator.ts"
import { withToken } from "../../access/rules/clientClaims.ts"
import { describeRule } from "../../access/rules/describeRule.ts"
import { concerns, type Rule, type Subject } from "../../access/rules/Rule.ts"
import { builtIn } from "../../access/rules/RuleDatabase.ts"
import { boundThumbprint, kindOf, readToken } from "../../access/tokens/Token.ts"
import { asksForTokens, notAsked } from "../../config/sections/authenticators/jwt.ts"
import type { Settings } from "../../config/Settings.ts"
import { qualifiedUserName, tenantKey } from "../../config/tenantNames.ts"
import { Counters } from "../../metrics/Counters.ts"
import { EventLog } from "../../metrics/EventLog.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { validateTopicFilter, validateTopicName } from "../../mqtt/Topic.ts"
import { accessStateOf, decideAccess } from "../accessRules/decideAccess.ts"
import { asksBuiltInRules } from "../accessRules/handlers.ts"
import { Invalid } from "../errors.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { TokenDraft, TokenDryRun } from "./api.ts"

const maxRules = 100

export const tryToken = Effect.fnUntraced(
  function* (
    node: Parts<"authentication" | "bans" | "builtIn" | "currentSettings" | "rules" | "scheduler" | "services">,
    settings: Settings,
    draft: TokenDraft
  ) {
    const { client_id: clientId, token: text, topic = "#" } = draft
    if (!validateTopicFilter(topic)) return yield* new Invalid({ message: "topic: expected a topic or a topic filter" })
    const warnings = asksForTokens(settings) ? [] : [`no client can use a token, because ${notAsked}`]
    const log = new EventLog(() => {}, () => 0, 0)
    // A draft may trust another CA, so its keys must not become those in force.
    const tokenKeys = settings === node.currentSettings ? node.builtIn.tokenKeys : undefined
    const token = readToken(text)
    const certificateThumbprint = token?._tag === "Token" ? boundThumbprint(token.claims) : undefined
    if (certificateThumbprint !== undefined) {
      warnings.push("the token works only with the client certificate in its claim cnf")
    }
    const credentials: Credentials = {
      clientId: clientId ?? "client",
      assigned: clientId === undefined,
      userName: undefined,
      password: Buffer.from(text),
      isToken: true,
      address: "127.0.0.1",
      listener: draft.listener ?? "tcp",
      certificateName: undefined,
      certificateSubject: undefined,
      certificateThumbprint,
      protocolVersion: 5
    }
    const result = yield* makeAuthenticator(settings, { log, counters: new Counters(), tokenKeys }).pipe(
      Effect.flatMap((authenticator) => {
        const asked = authenticator.check(credentials)
        return Effect.isEffect(asked) ? Effect.mapError(asked, ({ message }) => [message]) : Effect.succeed(asked)
      }),
      Effect.catch((lines) => Effect.succeed(deny(ReasonCode.ServerUnavailable, lines.join(". "))))
    )
    // The claims were read from JSON.
    const content = token?._tag === "Token" ? { kind: kindOf(token), claims: token.claims as Schema.JsonObject } : {}
    const refused = (reason: string): TokenDryRun => ({ ok: false, reason, warnings, ...content })
    if (result._tag === "Ignore") return refused(result.hint ?? "This is no JWT. It may be an opaque token")
    if (result._tag === "Deny") return refused(result.reason.replace(/^jwt: /, ""))
    const { tenants } = node.builtIn
    const tenant = result.tenant === undefined ? undefined : tenants.keyOf(result.tenant) ?? tenantKey(result.tenant, 1)
    const isNew = result.tenant !== undefined && tenants.recordOf(result.tenant) === undefined
    const ofTenant = node.services.authentication.tenantGate?.refusalOf(tenant)?.reason
    if (isNew && !settings.tenants.createsAtLogin) return refused(`there is no tenant ${result.tenant}`)
    if (!isNew && ofTenant !== undefined) return refused(ofTenant)
    const subject = { ...subjectOf(credentials, result), tenant }
    const refusal = node.builtIn.users.refusalOf(subject, settings.auth_users.key)
    if (refusal !== undefined) return refused(refusal.reason)
    return {
      ok: true,
      warnings: [...warnings, ...log.alerts.active.map(({ detail, subject: setting }) => `${setting}: ${detail}`)],
      ...content,
      login: {
        user_name: subject.userName ?? null,
        client_id: result.clientId ?? null,
        superuser: subject.superuser,
        expires_at: result.expiresAt ?? null,
        rules: rulesOf(node, subject),
        decisions: yield* decisionsOf(node, subject, topic)
      }
    } satisfies TokenDryRun
  },
  Effect.scoped,
  Effect.provide(NodeFileSystem.layer)
)

const subjectOf = ({ address, clientId, listener }: Credentials, allow: Allow): Subject =>
  withToken({
    clientId: allow.clientId ?? clientId,
    userName: allow.userName && allow.tenant ? qualifiedUserName(allow.tenant, allow.userName) : allow.userName,
    address,
    listener,
    certificateName: undefined,
    superuser: allow.superuser,
    rules: allow.rules
  }, allow)

const ruleText = ({ action, effect, topics }: Rule): string =>
  describeRule({ effect, action, ...topics && { topics: topics.map(({ filter }) => filter) } })
    .replace(/ for all clients$/, "")

/** The access rules of the token, and the built-in ones that concern its client. */
const rulesOf = (node: Parts<"builtIn" | "rules" | "services">, subject: Subject): ReadonlyArray<string> => {
  const isConcerned = ({ effect, who }: Rule) => concerns(who, subject, effect === "deny")
  const own = (subject.rules?.rules ?? []).filter(isConcerned).map((rule) => `token: ${ruleText(rule)}`)
  const stored = (asksBuiltInRules(node) ? node.builtIn.rules.list : []).filter(({ rule }) => isConcerned(rule))
    .slice(0, maxRules).map(({ number, table }) => `${builtIn}:${number}: ${describeRule(table)}`)
  return [...own, ...stored].slice(0, maxRules)
}

const decisionsOf = (
  node: Parts<"authentication" | "bans" | "builtIn" | "rules" | "scheduler" | "services">,
  subject: Subject,
  topic: string
) => {
  const actions = validateTopicName(topic) ? ["publish", "subscribe"] as const : ["subscribe"] as const
  return Effect.forEach(actions, (action) =>
    Effect.map(
      decideAccess(accessStateOf(node), subject, { action, qos: 0, retain: false, topic }),
      ({ allowed, by }) => ({ action, topic, allowed, by })
    ))
}
