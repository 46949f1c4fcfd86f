// Steps that tests about the messages for dead nodes share.
import { type BrokerCluster, type ClusteredBroker, until } from "./BrokerCluster.ts"

/** Connects a durable client and subscribes with QoS 1. */
export const subscribe = async (node: ClusteredBroker, clientId: string, filter: string) => {
  const client = await node.durable(clientId)
  await client.subscribe(filter, 1)
  return client
}

/** Returns when the others have had the node's routes, and count it as dead. */
export const killAndWait = async (cluster: BrokerCluster, ...names: ReadonlyArray<string>): Promise<void> => {
  await cluster.settled()
  for (const name of names) await cluster.kill(name)
  for (const { broker } of cluster.nodes.values()) {
    await until(`${names} dead`, () => names.every((name) => broker.clusteredNode?.membership.status(name) === "dead"))
  }
}
