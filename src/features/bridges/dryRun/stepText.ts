// Describes the steps of `emqttd bridge test`, as a line for people or as JSON for programs, and says what to do about
// one that has failed. Pure.
import { dialRefusedCode } from "../../../base/platform/outbound/addressGuard.ts"
import { certificateRequired } from "../../../base/platform/outbound/dialFailure.ts"
import { dayOf, listedNames, type SeenCertificate, unknownCaCodes } from "../../../base/platform/outbound/dialTls.ts"
import { schemeAdvice } from "../../../base/platform/outbound/otherProtocol.ts"
import { bytesText } from "../../../base/std/text.ts"
import type { ReceivedConnack } from "../../../mqtt/decodeConnack.ts"
import { noMaximumPacketSize } from "../../../mqtt/Packet.ts"
import { ReasonCode, reasonName } from "../../../mqtt/ReasonCode.ts"
import type { DryRun, Step, StepFailed } from "./tryRemote.ts"

export const certificateText = ({ issuer, names, validTo }: SeenCertificate): string =>
  `certificate for ${listedNames(names)}, until ${dayOf(validTo)}, by ${issuer}`

const limitsOf = (connack: ReceivedConnack): ReadonlyArray<string> => [
  ...(connack.maximumQoS === 2 ? [] : [`QoS up to ${connack.maximumQoS}`]),
  ...(connack.retainAvailable ? [] : ["no retained messages"]),
  ...(connack.receiveMaximum === 65_535 ? [] : [`${connack.receiveMaximum} unacknowledged messages`]),
  ...(connack.maximumPacketSize === noMaximumPacketSize
    ? []
    : [`packets up to ${bytesText(connack.maximumPacketSize)}`]),
  ...(connack.serverKeepAlive === undefined ? [] : [`keep alive ${connack.serverKeepAlive} s`])
]

export const stepText = (step: Step): string => {
  switch (step.step) {
    case "name":
      return step.found.includes(step.host) ? `${step.host} is an address` : `${step.host} is ${step.found.join(", ")}`
    case "tcp":
      return `connected to ${step.host}, port ${step.port}`
    case "tls":
      return `${step.version}${step.alpn === undefined ? "" : `, ALPN ${step.alpn}`}, ${
        certificateText(step.certificate)
      }`
    case "websocket":
      return `open at ${step.path}`
    case "connack": {
      const limits = limitsOf(step.connack)
      const accepted = `the remote broker accepts ${step.clientId} with MQTT ${step.version}`
      return limits.length === 0 ? accepted : `${accepted}; its limits: ${limits.join(", ")}`
    }
    case "suback":
      return `${step.topicFilter} with QoS ${step.granted}${step.granted < step.qos ? `, not ${step.qos}` : ""}`
    case "publish":
      return `the remote broker has the message for ${step.topic}, after ${Math.max(1, Math.round(step.millis))} ms`
  }
}

export const certificateJson = ({ issuer, names, validFrom, validTo }: SeenCertificate) => ({
  names,
  valid_from: jsonDate(validFrom),
  valid_to: jsonDate(validTo),
  issuer
})

const jsonDate = (date: Date): string | null => Number.isNaN(date.getTime()) ? null : date.toISOString()

export const stepJson = (step: Step): object => {
  switch (step.step) {
    case "name":
      return { host: step.host, addresses: step.found }
    case "tcp":
      return { address: step.host, port: step.port }
    case "tls":
      return { version: step.version, alpn: step.alpn ?? null, certificate: certificateJson(step.certificate) }
    case "websocket":
      return { path: step.path }
    case "connack": {
      const { connack } = step
      return {
        client_id: step.clientId,
        version: step.version,
        maximum_qos: connack.maximumQoS,
        retain_available: connack.retainAvailable,
        receive_maximum: connack.receiveMaximum,
        maximum_packet_size: connack.maximumPacketSize === noMaximumPacketSize ? null : connack.maximumPacketSize,
        topic_alias_maximum: connack.topicAliasMaximum,
        server_keep_alive: connack.serverKeepAlive ?? null
      }
    }
    case "suback":
      return { topic_filter: step.topicFilter, qos: step.qos, granted_qos: step.granted }
    case "publish":
      return { topic: step.topic, qos: step.qos, milliseconds: Math.round(step.millis) }
  }
}

// --- advice for a step that has failed -------------------------------------------------------------------------------

type Tried = Pick<DryRun, "clientId" | "isBridgesOwn" | "settings">

/** Only the command has flags and a user of its own. The dashboard asks over the API. */
type Asker = "command" | "api"

const tlsAdvice = (code: string, table: string): string => {
  if (code === "DEPTH_ZERO_SELF_SIGNED_CERT" || unknownCaCodes.includes(code)) {
    return `If you trust it, save its certificate as a PEM file and name the file in ${table}.ca.`
  }
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") {
    return `Use a name of the certificate in ${table}.addresses, or set ${table}.server_name to it.`
  }
  if (code === "CERT_HAS_EXPIRED") {
    return "The operator of the remote broker has to renew it. Also check the clock of this machine."
  }
  if (code.endsWith("NO_APPLICATION_PROTOCOL")) return `Change ${table}.alpn to what the remote broker expects.`
  if (code.endsWith("WRONG_VERSION_NUMBER")) {
    return "Use the TLS port of the remote broker, or mqtt:// or ws:// without TLS."
  }
  if (code === "ECONNRESET" || code === "ETIMEDOUT") {
    return "Check that this is the TLS port of the remote broker. Some brokers do this if they do not know the server name."
  }
  return `Check ${table}.certificate and ${table}.key.`
}

const connackAdvice = (
  { code, reason }: StepFailed,
  table: string,
  { clientId, isBridgesOwn }: Tried,
  asker: Asker
): string => {
  if (code === "TLS" || code === "WebSocket") return `${schemeAdvice[code]} in ${table}.addresses.`
  if (reason === certificateRequired) return `Set ${table}.certificate and ${table}.key.`
  if (code === reasonName(ReasonCode.BadUserNameOrPassword)) return `Check ${table}.username and ${table}.password.`
  if (code === reasonName(ReasonCode.ServerBusy) || code === reasonName(ReasonCode.ServerUnavailable)) {
    return "Try again later."
  }
  if (code === reasonName(ReasonCode.UseAnotherServer)) return `Check ${table}.addresses.`
  const port = code === "" ? "the port, whether it expects TLS or WebSocket, " : ""
  const login =
    `Check ${port}${table}.username and ${table}.password, and what the remote broker allows the client ${clientId}.`
  if (isBridgesOwn) return login
  return asker === "command"
    ? `${login} If it accepts only the client id of the bridge, add --same-id. That disconnects the running bridge.`
    : `${login} The bridge itself has another client id than this test.`
}

export const adviceFor = (failure: StepFailed, dryRun: Tried, asker: Asker = "command"): string => {
  const { code, step } = failure
  const table = `bridges.${dryRun.settings.name}`
  if (code === reasonName(ReasonCode.PacketTooLarge)) {
    return "Raise connection.max_packet_size here, or the limit of the remote broker. The bridge drops larger messages."
  }
  if (code === dialRefusedCode) return `Check ${table}.addresses, or ask the operator of this broker about [outbound].`
  switch (step) {
    case "settings":
      return `Check the settings of ${table}${
        asker === "command" ? ", and run this command as the user of the broker" : ""
      }.`
    case "name":
      return code === "EAI_AGAIN"
        ? "Check the network and the name servers of this machine."
        : `Check the host in ${table}.addresses.`
    case "tcp":
      return code === "ECONNREFUSED"
        ? `Check the port in ${table}.addresses, and that the remote broker is running.`
        : `Check ${table}.addresses, the network, and the firewalls on the way.`
    case "tls":
      return tlsAdvice(code, table)
    case "websocket":
      return code === "404"
        ? `Check the path in ${table}.addresses. Many brokers use /mqtt.`
        : "Check that this port of the remote broker accepts MQTT over WebSocket."
    case "connack":
      return connackAdvice(failure, table, dryRun, asker)
    case "suback":
      return `Allow the client to subscribe to it at the remote broker, or change ${table}.topics. Some brokers close the connection instead of a refusal.`
    case "publish":
      return "Allow the client to publish to it at the remote broker. Some brokers close the connection instead of a refusal."
  }
}
