// What a node knows about the TLS set-ups of its open ports.
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import type { Parts } from "../server/NodeParts.ts"

/** The open listeners for MQTT and HTTP. */
export const listenersExamined = (
  { httpAddresses, listeners }: Parts<"httpAddresses" | "listeners">
): ReadonlyArray<Examination> => [
  ...listeners.examined,
  ...httpAddresses.map(({ examined }) => examined())
]

/** The same with the port of the cluster. */
export const examinedInForce = (
  node: Parts<"clusteredNode" | "httpAddresses" | "listeners">
): ReadonlyArray<Examination> => [
  ...listenersExamined(node),
  ...node.clusteredNode === undefined ? [] : [node.clusteredNode.transport.examined()]
]

export const expiriesOf = (node: Parts<"clusteredNode" | "httpAddresses" | "listeners">) =>
  examinedInForce(node).flatMap(({ expiries }) => expiries)
