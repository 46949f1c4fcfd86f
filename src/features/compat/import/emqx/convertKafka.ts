// Converts the connectors and producer actions of EMQX for Kafka, Confluent and Azure Event Hubs. Plain code without
// I/O.
import { InputError } from "../../../../base/std/InputError.ts"
import { type Action, type ConvertedSink, payloadChange, tlsFilesOf } from "./Action.ts"
import type { Section } from "./Section.ts"

const loginOf = ({ connector, type }: Action): Record<string, unknown> | InputError => {
  const login = connector.at("authentication")
  const word = login.value
  if (!login.exists || word === "none") return {}
  const mechanism = word ?? login.get("mechanism") ?? (login.at("kerberos_principal").exists ? "Kerberos" : "plain")
  if (mechanism.startsWith("oauth")) {
    login.get("grant_type")
    const extensions = login.at("extensions").parts.map(({ name, value = "" }) => `${name}=${value}`)
    for (const [theirs, name] of [["logical_cluster", "logicalCluster"], ["identity_pool_id", "identityPoolId"]]) {
      const value = login.get(theirs ?? "")
      if (value !== undefined) extensions.push(`${name}=${value}`)
    }
    return {
      sasl_mechanism: "oauthbearer",
      oauth_token_url: login.get("endpoint_uri") ?? "",
      oauth_client_id: login.get("client_id") ?? "",
      oauth_client_secret: login.get("client_secret") ?? "",
      ...login.at("scope").exists ? { oauth_scope: login.get("scope") } : {},
      ...extensions.length === 0 ? {} : { oauth_extensions: extensions }
    }
  }
  if (!/^(?:plain|scram_sha_(?:256|512))$/.test(mechanism)) {
    return new InputError(`emqttd cannot log in to Kafka with ${mechanism}`)
  }
  return {
    sasl_mechanism: mechanism.replaceAll("_", "-"),
    username: login.get("username") ?? (type.startsWith("azure") ? "$ConnectionString" : ""),
    password: login.get("password") ?? ""
  }
}

const tlsOf = ({ connector, type }: Action): Record<string, unknown> => {
  // The hosted services always use TLS.
  if (!connector.isOn("ssl.enable", !type.startsWith("kafka"))) {
    connector.at("ssl").skip()
    return {}
  }
  const serverName = connector.at("ssl.server_name_indication")
  if (serverName.peek === "auto") serverName.skip()
  const { ca, ...files } = tlsFilesOf(connector)
  if (connector.get("ssl.verify") !== "verify_peer") return { tls: true, tls_verify: false, ...files }
  return { tls: true, ...ca === undefined ? {} : { ca }, ...files }
}

/** Returns the keys that a sink and a source share. */
export const kafkaConnectionOf = (action: Action): Record<string, unknown> | InputError => {
  const login = loginOf(action)
  if (login instanceof InputError) return login
  const port = action.type.startsWith("azure") ? 9093 : 9092
  const brokers = (action.connector.get("bootstrap_hosts") ?? "").split(/[\s,]+/).filter((host) => host !== "")
    .map((host) => /:\d+$/.test(host) ? host : `${host}:${port}`)
  return { brokers, ...login, ...tlsOf(action) }
}

export const loginChange = (connection: Record<string, unknown>): string | false =>
  connection["sasl_mechanism"] === "oauthbearer" &&
  "the token endpoint now gets the client's secret with HTTP Basic authentication, not in the body"

/** Returns the keys that the section has. They are not named again. */
export const takeKeys = (section: Section, keys: string): ReadonlyArray<string> =>
  keys.split(" ").filter((key) => {
    section.at(key).skip()
    return section.at(key).exists
  })

export const connectorTuning =
  "connect_timeout min_metadata_refresh_interval metadata_request_timeout request_timeout " +
  "socket_opts health_check_topic"

const producerTuning = "buffer max_batch_bytes max_inflight max_linger_time max_linger_bytes query_mode " +
  "sync_query_timeout partition_count_refresh_interval"

const isOnly = (template: string, field: string): boolean => template.replace("${.", "${") === `\${${field}}`

export const kafkaSink = (action: Action): ConvertedSink | InputError => {
  const { connector, parameters } = action
  const connection = kafkaConnectionOf(action)
  if (connection instanceof InputError) return connection
  const [key = "${clientid}", value = "", time = "${timestamp}"] = ["key", "value", "timestamp"]
    .map((part) => parameters.get(`message.${part}`))
  const keepsTime = !isOnly(time, "timestamp") && /^\$\{[^{}]+\}$/.test(time)
  const headers = parameters.at("kafka_ext_headers").parts
    .map((one) => [one.get("kafka_ext_header_key") ?? "", one.get("kafka_ext_header_value") ?? ""])
  if (headers.some(([name = ""]) => /[:$]/.test(name))) {
    return new InputError("the name of a header cannot have a colon or a placeholder")
  }
  const headerMap = parameters.get("kafka_headers")
  const compression = parameters.get("compression") ?? "no_compression"
  const tuning = [...takeKeys(connector, connectorTuning), ...takeKeys(parameters, producerTuning)]
  const changes = [
    (parameters.get("partition_strategy") ?? "random") === "random"
      ? "the key now chooses the partition, so the records of a key stay in order"
      : "keys get the partitions that Java's client picks, which may differ from those of EMQX",
    "each record gets the headers mqtt-topic and mqtt-message-id, and one for each user property",
    loginChange(connection),
    headerMap !== undefined && `the fields of ${headerMap} do not become headers. Name them in record_headers`,
    parameters.get("kafka_header_value_encode_mode") === "json" && "texts in headers are not quoted as JSON",
    (parameters.get("required_acks") ?? "all_isr") !== "all_isr" && "the sink always waits for all in-sync replicas",
    keepsTime
      ? "a result whose timestamp is not in milliseconds is dead-lettered"
      : isOnly(time, "timestamp")
      ? `records get the message's time. If a rule selects its own timestamp, set record_timestamp = "\${timestamp}"`
      : "the timestamp is not one placeholder, so records get the message's time",
    tuning.length > 0 && `emqttd has its own queues, batches and time limits, without ${tuning.join(", ")}`,
    payloadChange(value)
  ]
  return {
    settings: {
      type: "kafka",
      ...connection,
      topic: parameters.get("topic") ?? "",
      ...isOnly(key, "clientid") ? {} : { record_key: key },
      ...headers.length === 0 ? {} : { record_headers: headers.map((one) => one.join(": ")) },
      ...keepsTime ? { record_timestamp: time } : {},
      ...compression === "no_compression" ? {} : { compression }
    },
    // Without a template, SELECT * would write the payload alone.
    template: value || "${.}",
    changes: changes.filter((one) => typeof one === "string")
  }
}
