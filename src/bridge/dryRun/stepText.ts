// Describes the steps of `emqttd bridge test`, as a line for people or as JSON for programs. Pure.
import type { ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import { noMaximumPacketSize } from "../../mqtt/Packet.ts"
import { dayOf, listedNames, type SeenCertificate } from "../../platform/outbound/dialTls.ts"
import { bytesText } from "../../std/text.ts"
import type { Step } from "./Step.ts"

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
