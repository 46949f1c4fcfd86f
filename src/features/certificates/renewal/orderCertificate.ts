// One order at an ACME server, from the account to the checked chain. It is loaded only when an order is due.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Redacted } from "effect"
import { spawn } from "node:child_process"
import { createPublicKey, sign } from "node:crypto"
import { reapOrphansOf } from "../../../base/platform/firstProcess.ts"
import { killGroup } from "../../../base/platform/killGroup.ts"
import { pemBlocks } from "../../../base/platform/pem.ts"
import { checkedPair } from "../../../base/platform/TlsContext.ts"
import { isWindows } from "../../../base/platform/windows/isWindows.ts"
import { errorCode } from "../../../base/std/errors.ts"
import { renewalFailing } from "../../../broker/listener/alerts.ts"
import { keyTypeOf, newKey } from "../../../broker/listener/certificates/makeCertificate.ts"
import * as der from "../../../broker/listener/certificates/writeDer.ts"
import { readSecret } from "../../../config/Secret.ts"
import { type AcmeSettings, domainsOf } from "../../../config/sections/acme.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import type { AcmeOrder } from "../AcmeOrder.ts"
import { AcmeClient, type Challenge } from "./AcmeClient.ts"
import { type Directory, failedAs, openServer, step } from "./AcmeServer.ts"
import { OrderFailed, sha256, thumbprintOf } from "./challenges.ts"
import { renewalIdOf } from "./renewalInfo.ts"
import { hideSecrets } from "../../../config/hideSecrets.ts"

/** A stop of the broker waits for the cleanup, so its time is short. */
const commandMillis = { present: 5 * 60_000, cleanup: 20_000 }

export const newAccountKey = newKey("ecdsa")

/** A certificate signing request (RFC 2986). Some small devices read only the common name. */
const csrOf = (key: string, domains: ReadonlyArray<string>): Buffer => {
  const id = der.objectIdentifier
  const commonName = domains.filter((domain) => domain.length <= 64).slice(0, 1)
  const names = der.sequence(...domains.map((domain) => der.element(0x82, Buffer.from(domain))))
  const extensions = der.sequence(der.sequence(id("2.5.29.17"), der.octetString(names)))
  const content = der.sequence(
    der.integer(Uint8Array.of(0)),
    der.sequence(...commonName.map((name) => der.setOf(der.sequence(id("2.5.4.3"), der.utf8String(name))))),
    createPublicKey(key).export({ type: "spki", format: "der" }),
    der.element(0xa0, der.sequence(id("1.2.840.113549.1.9.14"), der.setOf(extensions)))
  )
  const withSha256 = keyTypeOf(key) === "rsa"
    ? der.sequence(id("1.2.840.113549.1.1.11"), der.nullValue)
    : der.sequence(id("1.2.840.10045.4.3.2"))
  return der.sequence(content, withSha256, der.bitString(sign("sha256", content, key)))
}

/** The error output of the command goes only to the log, because it may have a secret. */
const runDnsCommand = (
  acme: AcmeSettings,
  action: "present" | "cleanup",
  record: ReadonlyArray<string>,
  log: EventLog
) => {
  const [program = "", ...given] = acme.dnsCommand
  const limitMillis = commandMillis[action]
  const failed = (what: string) => Effect.fail(new OrderFailed("dns_command", `acme.dns_command ${what}`))
  return Effect.callback<void, OrderFailed>((resume) => {
    const child = spawn(program, [...given, action, ...record], {
      stdio: ["ignore", "ignore", "pipe"],
      detached: !isWindows
    })
    reapOrphansOf(child)
    let output = ""
    child.stderr.on("data", (chunk: Buffer) => output += output.length < 65_536 ? chunk.toString() : "")
    child.once("error", (error) => resume(failed(`cannot be started (${errorCode(error)})`)))
    child.once("close", (code, signal) => {
      const shown = hideSecrets(output, given).trim()
      if (code !== 0 && shown !== "") {
        log.warning("acme.dns_command failed", { output: shown.slice(0, 500) }, renewalFailing)
      }
      resume(code === 0 ? Effect.void : failed(`ended with ${signal ?? `exit code ${code}`}`))
    })
    return Effect.sync(() => killGroup(child))
  }).pipe(
    Effect.timeoutOrElse({ duration: limitMillis, orElse: () => failed(`did not end within ${limitMillis / 1000} s`) })
  )
}

/** The record is deleted when the scope ends, also if the command has failed halfway. */
const presentRecord = Effect.fnUntraced(function* (
  acme: AcmeSettings,
  { domain, token }: Challenge,
  accountKey: string,
  log: EventLog
) {
  // The command gets no text that the CA has chosen.
  if (!domainsOf(acme).some((one) => one.replace(/^\*\./, "") === domain)) {
    return yield* Effect.fail(new OrderFailed("invalid_response", `the CA asks for a proof of ${domain}`))
  }
  const record = [`_acme-challenge.${domain}.`, sha256(`${token}.${thumbprintOf(accountKey)}`)]
  yield* Effect.addFinalizer(() =>
    Effect.catch(
      Effect.interruptible(runDnsCommand(acme, "cleanup", record, log)),
      ({ message }) =>
        Effect.sync(() => log.warning("TXT record not deleted", { record: record[0], reason: message }, upkeepFailed))
    )
  )
  yield* runDnsCommand(acme, "present", record, log)
})

const checkProfile = ({ profile }: AcmeSettings, { meta }: Directory): Effect.Effect<void, OrderFailed> => {
  const offered = Object.keys(meta?.profiles ?? {}).toSorted()
  if (profile === "" || offered.includes(profile)) return Effect.void
  const remedy = offered.length === 0 ? "It has no profiles. Remove the setting" : `It offers: ${offered.join(", ")}`
  return Effect.fail(new OrderFailed("invalidProfile", `acme.profile: the CA has no profile "${profile}". ${remedy}`))
}

const bindingOf = Effect.fnUntraced(
  function* ({ eabKey, eabKeyId }: AcmeSettings) {
    const key = Redacted.value(yield* readSecret("acme.eab_key", eabKey))
    return key === "" ? undefined : { id: eabKeyId, key }
  },
  Effect.mapError(failedAs("settings")),
  Effect.provide(NodeFileSystem.layer)
)

type KeptOrder = Pick<AcmeOrder, "key" | "url">

interface OrderParts {
  readonly settings: Settings
  readonly accountKey: string
  readonly log: EventLog
  /** The latest certificate of this CA for one of the domains, in PEM. */
  readonly former: string | undefined
  /** The order of an earlier attempt. */
  readonly kept: KeptOrder | undefined
  /** Stores a new order. The CA issues no certificate before that. */
  readonly keep: (order: KeptOrder) => Effect.Effect<void, OrderFailed>
  /** Runs before the steps that count against the rate limits of a CA. */
  readonly beforeValidation: Effect.Effect<void, OrderFailed>
}

/** Returns the chain and its new key, in PEM. */
export const orderCertificate = Effect.fnUntraced(function* (
  { accountKey, beforeValidation, former, keep, kept, log, settings }: OrderParts
) {
  const { acme } = settings
  const binding = yield* bindingOf(acme)
  const { directory, server } = yield* openServer(settings)
  yield* checkProfile(acme, directory)
  const client = new AcmeClient(server, directory, accountKey)
  yield* step(() => client.logIn({ email: acme.email, binding }))
  const open = kept && (yield* step(() => client.findOrder(kept.url)))
  const key = kept && open ? kept.key : yield* newKey(acme.keyType)
  const replaces = former === undefined || directory.renewalInfo === undefined ? undefined : renewalIdOf(former)
  const order = open ?? (yield* step(() => client.order(domainsOf(acme), acme.profile, replaces)))
  if (open === undefined) yield* keep({ url: order.url, key })
  else log.info("continuing an order", { order: order.url, status: order.status })
  const isPending = order.status === "pending"
  if (open === undefined || isPending) yield* beforeValidation
  const found = yield* Effect.forEach(
    isPending ? order.authorizations : [],
    (url) => step(() => client.challengeOf(url, acme.challenge))
  )
  const challenges = found.filter((one) => one !== undefined)
  if (acme.challenge === "dns-01" && challenges.length > 0) {
    for (const challenge of challenges) yield* presentRecord(acme, challenge, accountKey, log)
    yield* Effect.sleep(acme.dnsWaitMillis)
  }
  for (const challenge of challenges) yield* step(() => client.validate(challenge))
  const chain = yield* step(() => client.finalize(order, csrOf(key, domainsOf(acme))))
  const certificate = `${pemBlocks(chain, "CERTIFICATE").join("\n")}\n`
  yield* Effect.mapError(checkedPair("the CA's certificate", { certificate, key }), failedAs("invalid_response"))
  return certificate + key
}, Effect.scoped)
