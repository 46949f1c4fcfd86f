// What a node knows about the TLS set-ups of its open ports.
import type { Examination } from "../../broker/listener/certificates/TlsSetup.ts"
import type { ManagedNode } from "../../manage/server/ManagedNode.ts"

/** The open listeners for MQTT and HTTP. */
export const listenersExamined = ({ httpAddresses, listeners }: ManagedNode): ReadonlyArray<Examination> => [
  ...listeners.examined,
  ...httpAddresses.map(({ examined }) => examined())
]

/** The same with the port of the cluster. */
export const examinedInForce = (node: ManagedNode): ReadonlyArray<Examination> => [
  ...listenersExamined(node),
  ...node.clusteredNode === undefined ? [] : [node.clusteredNode.transport.examined()]
]
