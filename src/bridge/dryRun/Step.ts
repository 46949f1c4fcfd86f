// The steps by which `emqttd bridge test` connects to a remote broker, and what each of them found.
import type { ReceivedConnack } from "../../mqtt/decodeConnack.ts"
import type { QoS } from "../../mqtt/Packet.ts"
import type { SeenCertificate } from "../../platform/outbound/dialTls.ts"

export type Step =
  | { readonly step: "name"; readonly host: string; readonly found: ReadonlyArray<string> }
  | { readonly step: "tcp"; readonly host: string; readonly port: number }
  | {
    readonly step: "tls"
    readonly version: string
    readonly alpn: string | undefined
    readonly certificate: SeenCertificate
  }
  | { readonly step: "websocket"; readonly path: string }
  | {
    readonly step: "connack"
    readonly clientId: string
    readonly version: "5" | "3.1.1"
    readonly connack: ReceivedConnack
  }
  | { readonly step: "suback"; readonly topicFilter: string; readonly qos: QoS; readonly granted: number }
  | { readonly step: "publish"; readonly topic: string; readonly qos: QoS; readonly millis: number }

/** Before the first step, the password and the certificates of the settings are read. */
export type StepName = "settings" | Step["step"]
