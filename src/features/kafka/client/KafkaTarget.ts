// Describes how to reach a Kafka cluster. features/kafka/settings/kafkaTarget.ts makes the description from a table of
// the settings.
import type { Dialling } from "../../../base/platform/outbound/addressGuard.ts"
import type { TlsFiles } from "../../../base/platform/outbound/Database.ts"

export interface KafkaAddress {
  readonly host: string
  readonly port: number
}

/** Reads a secret for each login, because its file can change. The message of a rejection has no secret. */
export type ReadSecret = () => Promise<string>

export interface PasswordLogin {
  readonly mechanism: "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512"
  readonly username: string
  readonly password: ReadSecret
}

export interface OauthLogin {
  readonly mechanism: "OAUTHBEARER"
  readonly tokenUrl: string
  readonly clientId: string
  readonly clientSecret: ReadSecret
  readonly scope: string
  /** Each is "name=value". */
  readonly extensions: ReadonlyArray<string>
}

export interface KafkaTarget extends Dialling {
  /** The table of the settings, such as "sinks.events". */
  readonly table: string
  readonly brokers: ReadonlyArray<KafkaAddress>
  readonly tls: (TlsFiles & { readonly verify: boolean }) | undefined
  readonly login: PasswordLogin | OauthLogin | undefined
}
