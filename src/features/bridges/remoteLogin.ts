// Makes the CONNECT and the status for a remote broker from the settings of the bridge. The bridge and `emqttd bridge
// test` use it. Pure.
import { Redacted } from "effect"
import { acceptedTopicAliases, announcedReceiveMaximum } from "../../config/sections/connection.ts"
import type { ConnectionSettings } from "../../config/Settings.ts"
import { markName } from "../../mqtt/bridgeMark.ts"
import { type ClientConnect, encodeConnect } from "../../mqtt/encodeClient.ts"
import { PacketType } from "../../mqtt/Packet.ts"
import { Property } from "../../mqtt/Properties.ts"
import { lengthPrefixed } from "../../mqtt/propertyList.ts"
import { ReasonCode } from "../../mqtt/ReasonCode.ts"
import { variableByteInteger } from "../../mqtt/variableByteInteger.ts"
import type { RemoteAccess } from "./remoteAccess.ts"
import type { BridgeSettings } from "./settings/bridges.ts"
import { remoteLimits } from "./settings/remoteLimits.ts"

/** The fields of the CONNECT for the remote broker. */
export interface RemoteLogin extends Omit<ClientConnect, "properties"> {
  readonly version: 4 | 5
  /** Sets bit 7 of the protocol level, which tells a broker with 3.1.1 that this client is a bridge. */
  readonly asBridge: boolean
  readonly sessionExpirySeconds: number
  readonly receiveMaximum: number
  readonly maximumPacketSize: number
  readonly topicAliasMaximum: number
  /** The name of this broker in marks. By it, the broker recognises a bridge that leads back to it. */
  readonly brokerName: string | undefined
}

/** This broker as a client of the remote broker. */
export interface LoginParts
  extends Pick<RemoteAccess, "password" | "username">, Pick<RemoteLogin, "brokerName" | "clientId"> {
  /** The limits of this broker. */
  readonly connection: ConnectionSettings
}

export type RemoteProtocol = Pick<RemoteLogin, "version" | "asBridge">

/** The bridge tries these MQTT versions in this order. With 3.1.1 it first sets the bridge bit. */
const protocols = [
  { version: 5, asBridge: false },
  { version: 4, asBridge: true },
  { version: 4, asBridge: false }
] as const

export const protocolsFor = (settings: BridgeSettings): ReadonlyArray<RemoteProtocol> => {
  const { bridgeBit, password, passwordCommand, peer, protocol, username } = settings
  const { knowsBridgeBit, speaksMqtt5 } = remoteLimits(peer)
  // [MQTT-3.1.2-22] MQTT 3.1.1 has no password without a user name.
  const needs5 = protocol === "5" ||
    (username === "" && (Redacted.value(password) !== "" || passwordCommand.length > 0))
  const usable = protocols.filter(({ asBridge, version }) => {
    if (version === 5) return protocol !== "3.1.1" && speaksMqtt5
    return !needs5 && (!asBridge || (knowsBridgeBit && bridgeBit))
  })
  return usable.length === 0 ? protocols.slice(0, 1) : usable
}

/** The payload of the status topics, as Mosquitto's bridges write it. */
export const statusPayload = (isConnected: boolean): Buffer => Buffer.from(isConnected ? "1" : "0")

/** The PUBLISH with the status for the remote. It has QoS 0, because the session owns the window for higher ones. */
export const statusPacket = (
  topic: string,
  isConnected: boolean,
  { retain, version }: { readonly retain: boolean; readonly version: RemoteLogin["version"] }
): Buffer => {
  const noProperties = version === 5 ? Buffer.of(0) : Buffer.of()
  const body = Buffer.concat([lengthPrefixed(topic), noProperties, statusPayload(isConnected)])
  return Buffer.concat([Buffer.of(PacketType.Publish << 4 | Number(retain)), variableByteInteger(body.length), body])
}

export const sendsRetain = ({ outgoingRetain, peer }: BridgeSettings): boolean =>
  outgoingRetain && remoteLimits(peer).retainAvailable

/** Without a `protocol`, it uses the first version of MQTT that the bridge tries. */
export const loginOf = (
  settings: BridgeSettings,
  protocol: RemoteProtocol | undefined,
  { brokerName, clientId, connection, password, username }: LoginParts
): RemoteLogin => ({
  ...(protocol ?? protocols[0]),
  clientId,
  username,
  password,
  cleanStart: settings.cleanStart,
  keepAliveSeconds: Math.round(settings.keepAliveMillis / 1000),
  sessionExpirySeconds: Math.min(Math.round(settings.sessionExpiryMillis / 1000), 0xffff_ffff),
  // The will tells subscribers at the remote broker that the bridge is disconnected, even after a crash.
  will: settings.remoteStatusTopic === "" ? undefined : {
    topic: settings.remoteStatusTopic,
    payload: statusPayload(false),
    qos: 1,
    retain: sendsRetain(settings),
    properties: []
  },
  receiveMaximum: announcedReceiveMaximum(connection),
  maximumPacketSize: connection.maxPacketSize,
  topicAliasMaximum: acceptedTopicAliases(connection),
  // A cloud service is never this broker, and some take no user properties in CONNECT.
  brokerName: settings.peer === "" ? brokerName : undefined
})

/**
 * It has no Maximum Packet Size, because the remote broker would discard larger messages without a word
 * [MQTT5-3.1.2-25]. RemoteInput.ts skips and reports them.
 */
export const connectPacket = (login: RemoteLogin): Buffer => {
  const { brokerName, topicAliasMaximum } = login
  return encodeConnect({
    ...login,
    properties: [
      [Property.SessionExpiryInterval, login.sessionExpirySeconds],
      [Property.ReceiveMaximum, login.receiveMaximum],
      ...(topicAliasMaximum === 0 ? [] : [[Property.TopicAliasMaximum, topicAliasMaximum] as const]),
      ...(brokerName === undefined ? [] : [[Property.UserProperty, [markName, brokerName]] as const])
    ]
  })
}

const maxUnansweredQuestions = 3

/**
 * Remembers what a remote broker has refused or done wrong, so that the next CONNECT avoids it. A client learns the
 * limits of a server only from CONNACK, and the will is in CONNECT already. Plain state of one BridgeConnection, for
 * one address.
 */
export class RemoteCapabilities {
  /** The bridge has skipped a message whose properties were too large to look for a topic alias in them. */
  hidesAliases = false
  /** A CONNECT got no response. It may have begun a new session, which the next CONNACK calls present. */
  mayHaveNewSession = false
  /** The topics of the last two questions (states/CatchUp.ts), with their local topics. Messages may still follow. */
  askedTopics: ReadonlyMap<string, string> = new Map()
  private lastQuestion: ReadonlyMap<string, string> = new Map()
  private unansweredQuestions = 0
  private refusesRetain = false
  private refusesQoS = false
  private refusesProperties = false

  /** Some brokers refuse a subscription by closing the connection. */
  get takesQuestions(): boolean {
    return this.unansweredQuestions < maxUnansweredQuestions
  }

  ask(topics: ReadonlyMap<string, string>): void {
    this.askedTopics = new Map([...this.lastQuestion, ...topics])
    this.lastQuestion = topics
    this.unansweredQuestions++
  }

  answered(isGranted: boolean): void {
    this.unansweredQuestions = isGranted ? 0 : maxUnansweredQuestions
  }

  refused(reasonCode: number): void {
    if (reasonCode === ReasonCode.RetainNotSupported) this.refusesRetain = true
    else if (reasonCode === ReasonCode.QoSNotSupported) this.refusesQoS = true
    // Azure Event Grid takes no user properties in CONNECT, and it may have a host name that does not show the service.
    else if (reasonCode <= ReasonCode.ImplementationSpecificError) this.refusesProperties = true
  }

  /** [MQTT5-3.2.2-12] [MQTT5-3.2.2-13] A server refuses a will with a QoS or RETAIN that it does not support. */
  fitted(login: RemoteLogin): RemoteLogin {
    const { brokerName, topicAliasMaximum, will } = login
    return {
      ...login,
      will: will && { ...will, qos: this.refusesQoS ? 0 : will.qos, retain: will.retain && !this.refusesRetain },
      brokerName: this.refusesProperties ? undefined : brokerName,
      topicAliasMaximum: this.hidesAliases ? 0 : topicAliasMaximum
    }
  }
}
