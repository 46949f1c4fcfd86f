// Renews the certificates of a node, and checks all its set-ups of TLS.
import { Effect, Layer } from "effect"
import { encryptedListeners } from "../../config/httpListeners.ts"
import { usesAcme } from "../../config/sections/acme.ts"
import { addHooks } from "../../manage/feature/Extension.ts"
import { parts } from "../../manage/feature/parts.ts"
import { expiriesOf, listenersExamined } from "../../manage/listeners/examinedInForce.ts"
import { makeChecks } from "./checks.ts"
import { acmeGauges } from "./metrics.ts"
import { RenewalStatus } from "./renewal/RenewalStatus.ts"
import { startRenewal } from "./renewal/startRenewal.ts"

export const layer = Layer.effect(RenewalStatus)(Effect.gen(function* () {
  const node = yield* parts(
    "budget",
    "builtIn",
    "catchUp",
    "clusteredNode",
    "counters",
    "currentSettings",
    "httpAddresses",
    "journal",
    "listeners",
    "live",
    "log",
    "monitor",
    "reloadCertificates",
    "scheduler"
  )
  const renewal = yield* startRenewal(node)
  node.monitor.add(node, makeChecks(renewal))
  yield* addHooks({
    metrics: () => acmeGauges(renewal.acmeStatus(), expiriesOf(node)),
    missingCertificate: () => {
      const { acme } = node.currentSettings
      if (!encryptedListeners(node.currentSettings).some(([, one]) => usesAcme(one, acme))) return undefined
      if (listenersExamined(node).some(({ expiries }) => expiries.some(({ isFromAcme }) => isFromAcme))) {
        return undefined
      }
      // A load balancer sends nothing to a node that is not ready, not even the challenge that would make it ready.
      const mustBeReached = acme.challenge === "http-01" && renewal.acmeStatus()?.expectsChallenge !== false
      return mustBeReached ? undefined : "a listener has no certificate from ACME yet"
    }
  })
  return renewal
}))
