// Remembers what a remote broker has refused or done wrong, so that the next CONNECT avoids it. A client learns the
// limits of a server only from CONNACK, and the will is in CONNECT already. Plain state of one BridgeConnection, for
// one address.
import { ReasonCode } from "../mqtt/ReasonCode.ts"
import type { RemoteLogin } from "./remoteLogin.ts"

export class RemoteHabits {
  /** The remote broker has sent a message above the Maximum Packet Size of the bridge. */
  ignoresPacketSize = false
  /** A CONNECT got no response. It may have begun a new session, which the next CONNACK calls present. */
  mayHaveNewSession = false
  private refusesRetain = false
  private refusesQoS = false
  private refusesProperties = false

  /** The remote broker has refused a CONNECT with this reason. */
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
      // A message that the bridge skips may set an alias, and later messages would then get a wrong topic.
      topicAliasMaximum: this.ignoresPacketSize ? 0 : topicAliasMaximum
    }
  }
}
