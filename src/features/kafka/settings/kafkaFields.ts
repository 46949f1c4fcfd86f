// The settings that say how to reach Kafka. The sink and the source have them in their tables.
import { Redacted } from "effect"
import { addressText, choice, isAddressOf, secret, text, wordList } from "../../../config/settingCodecs.ts"
import { shownAddress } from "../../../config/shownAddress.ts"
import { setting, type ValuesOf } from "../../../config/table.ts"
import { serverFields } from "../../messageRules/settings/index.ts"
import type { KafkaAddress } from "../client/KafkaTarget.ts"

/** Reads "host:9092" or "[::1]:9092". */
export const kafkaAddress = (address: string): KafkaAddress | undefined => {
  const [, name, ipv6, digits] = /^(?:([\w.-]+)|\[([\da-f:.]+)\]):(\d{1,5})$/i.exec(address) ?? []
  const [host, port] = [name ?? ipv6, Number(digits)]
  return host !== undefined && port >= 1 && port <= 65_535 ? { host, port } : undefined
}

const brokerList = {
  ...wordList(
    `addresses with a port, as in "kafka-1:9092"`,
    (address) => kafkaAddress(address) !== undefined,
    (list) => list.map(shownAddress)
  ),
  use: { kind: "dial" as const }
}

const tokenUrl = addressText(
  `an address without a login that begins with "https://" or "http://"`,
  (value) => value === "" || isAddressOf(["https", "http"], value)
)

/** RFC 7628 section 3.1. "auth" is the token itself. */
const extensionList = wordList(`"name=value"`, (value) => /^(?!auth=)[A-Za-z]+=[ -~]+$/.test(value))

const mechanisms = choice(["none", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer"])

const { ca, certificate, key, password, tls, tlsVerify } = serverFields

export const kafkaFields = {
  brokers: setting("brokers", "Kafka brokers", brokerList, [])`
    Some nodes of the Kafka cluster, as in ["kafka-1:9092", "kafka-2:9092"]. They name the other nodes.`,
  saslMechanism: setting("sasl_mechanism", "SASL mechanism", mechanisms, "none", "trust")`
    How the broker logs in to Kafka. "plain", "scram-sha-256" and "scram-sha-512" need username and password.
    "oauthbearer" needs oauth_token_url, oauth_client_id and oauth_client_secret.`,
  username: setting("username", "User name", text("a user name"), "")`
    The user name for Kafka.`,
  password,
  oauthTokenUrl: setting("oauth_token_url", "OAuth token URL", tokenUrl, "")`
    The token endpoint that issues access tokens for Kafka. The broker uses the client credentials grant.`,
  oauthClientId: setting("oauth_client_id", "OAuth client ID", text("a client ID"), "")`
    The client ID at the token endpoint.`,
  oauthClientSecret: setting("oauth_client_secret", "OAuth client secret", secret, "")`
    The client secret at the token endpoint. "file://PATH" = a file with it.`,
  oauthScope: setting("oauth_scope", "OAuth scope", text("scopes with spaces between them"), "")`
    The scope of the access token. "" = the default of the token endpoint.`,
  oauthExtensions: setting("oauth_extensions", "SASL extensions", extensionList, [])`
    The SASL extensions that Kafka gets with the token, as in ["logicalCluster=lkc-1"].`,
  tls,
  tlsVerify,
  ca,
  certificate,
  key
}

export type KafkaSettings = ValuesOf<typeof kafkaFields>

export interface KafkaSettingError {
  /** Without the name of the table. */
  readonly key: string
  readonly message: string
}

/** Finds what is missing, and each setting that would be ignored. */
export const kafkaErrors = (settings: KafkaSettings): ReadonlyArray<KafkaSettingError> => {
  const { saslMechanism } = settings
  const isSet = (name: keyof KafkaSettings): boolean => {
    const value = settings[name]
    if (typeof value === "boolean") return value !== kafkaFields[name].default
    return (Redacted.isRedacted(value) ? Redacted.value(value) : value).length > 0
  }
  type Names = ReadonlyArray<keyof KafkaSettings>
  const errors = (names: Names, message: string) => names.map((name) => ({ key: kafkaFields[name].key, message }))
  const needed = (names: Names, by: string) => errors(names.filter((name) => !isSet(name)), `needed ${by}`)
  const ignored = (names: Names, condition: string) => errors(names.filter(isSet), `has no effect without ${condition}`)
  const forMechanism = `for sasl_mechanism = "${saslMechanism}"`
  const oauth: Names = ["oauthTokenUrl", "oauthClientId", "oauthClientSecret"]
  return [
    ...needed(["brokers"], `for Kafka, as in ["kafka-1:9092"]`),
    ...saslMechanism === "none" || saslMechanism === "oauthbearer"
      ? ignored(["username", "password"], `sasl_mechanism = "plain", "scram-sha-256" or "scram-sha-512"`)
      : needed(["username", "password"], forMechanism),
    ...saslMechanism === "oauthbearer"
      ? needed(oauth, forMechanism)
      : ignored([...oauth, "oauthScope", "oauthExtensions"], `sasl_mechanism = "oauthbearer"`),
    ...settings.tls ? [] : ignored(["tlsVerify", "ca", "certificate", "key"], "tls = true"),
    ...settings.tls && !settings.tlsVerify ? ignored(["ca"], "tls_verify = true") : [],
    ...isSet("certificate") ? needed(["key"], "for certificate") : [],
    ...isSet("key") ? needed(["certificate"], "for key") : []
  ]
}
