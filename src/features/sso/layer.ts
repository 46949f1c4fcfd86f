// Starts single sign-on. From then on the node accepts the logins and the tokens of the provider, and grants leases.
import { Effect, Layer } from "effect"
import { invariant } from "../../base/std/invariant.ts"
import { decide } from "../../manage/feature/Deciders.ts"
import { parts } from "../../manage/feature/parts.ts"
import { recheckLease } from "./askForLease.ts"
import { PersonLogins } from "./PersonLogins.ts"
import { PersonRecords } from "./PersonRecords.ts"
import { recheckLogins } from "./recheckLogins.ts"
import { logOutAtProvider, ssoClientOf } from "./ssoClientOf.ts"
import { SsoService } from "./SsoService.ts"
import { startAccessTokens } from "./startAccessTokens.ts"

export const layer = Layer.effect(
  SsoService,
  Effect.gen(function* () {
    const node = yield* parts(
      "builtIn",
      "clusteredNode",
      "counters",
      "currentSettings",
      "isClosing",
      "journal",
      "live",
      "log",
      "scheduler"
    )
    const { builtIn, clusteredNode, scheduler } = node
    const records = builtIn.records.all.find((one) => one instanceof PersonRecords)
    invariant(records !== undefined, "the node has made the records of each login method")
    const people = new PersonLogins(records, () => builtIn.settings().sso, scheduler.clock)
    const sso = { people, client: ssoClientOf(node) }
    const accessTokens = yield* startAccessTokens(node)
    clusteredNode?.requests.serve(recheckLease, (request) => people.leases.respond(request))
    yield* decide("loginProvider", {
      accessTokens,
      holderOf: (secret) => people.holderOf(secret, builtIn.tenants.wereUsed),
      end: (secret) => people.end(secret),
      recheck: recheckLogins(node, sso),
      prepareLogout: (secret) => {
        const tokens = people.tokensOf(secret)
        return tokens && (() => logOutAtProvider(node, sso, tokens))
      }
    })
    return sso
  })
)
