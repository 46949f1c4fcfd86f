// Makes the description for `openKafka` from the table of a Kafka sink or source.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect, Redacted, Result } from "effect"
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import { readSecret, type Secret } from "../../../config/Secret.ts"
import type { KafkaTarget, ReadSecret } from "../client/KafkaTarget.ts"
import { kafkaAddress, kafkaErrors, type KafkaSettings } from "./kafkaFields.ts"

const passwordMechanisms = {
  "plain": "PLAIN",
  "scram-sha-256": "SCRAM-SHA-256",
  "scram-sha-512": "SCRAM-SHA-512"
} as const

const reader = (key: string, secret: Secret): ReadSecret => () =>
  readSecret(key, secret).pipe(Effect.map(Redacted.value), Effect.provide(NodeFileSystem.layer), Effect.runPromise)

const loginOf = (table: string, settings: KafkaSettings): KafkaTarget["login"] => {
  const { saslMechanism, username } = settings
  if (saslMechanism === "none") return undefined
  if (saslMechanism !== "oauthbearer") {
    return {
      mechanism: passwordMechanisms[saslMechanism],
      username,
      password: reader(`${table}.password`, settings.password)
    }
  }
  return {
    mechanism: "OAUTHBEARER",
    tokenUrl: settings.oauthTokenUrl,
    clientId: settings.oauthClientId,
    clientSecret: reader(`${table}.oauth_client_secret`, settings.oauthClientSecret),
    scope: settings.oauthScope,
    extensions: settings.oauthExtensions
  }
}

/** `table` is such as "sinks.events". Fails with one line that has all of `kafkaErrors`. */
export const kafkaTarget = (table: string, settings: KafkaSettings & Dialling): Result.Result<KafkaTarget, string> => {
  const errors = kafkaErrors(settings)
  if (errors.length > 0) return Result.fail(errors.map(({ key, message }) => `${table}.${key}: ${message}`).join("; "))
  const { brokers, ca, certificate, dialLimits, key, tls, tlsVerify } = settings
  return Result.succeed({
    table,
    dialLimits,
    brokers: brokers.flatMap((address) => kafkaAddress(address) ?? []),
    tls: tls ? { ca, certificate, key, verify: tlsVerify } : undefined,
    login: loginOf(table, settings)
  })
}
