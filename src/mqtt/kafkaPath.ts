// The path of a message through Kafka, which keeps sinks and sources from looping. Pure.
// A sink writes the path into a header of each record. A source reads it there, and puts it into the `Identity` of its
// message, where no client can write. A user property with the header's name means nothing.

export const pathHeader = "emqttd-path"
/** The header with the MQTT topic of the message. */
export const topicHeader = "mqtt-topic"
/**
 * A source makes a user property of `topicHeader`, and the next sink writes that with this name. So their number counts
 * the rounds of a message whose path was lost on the way.
 */
export const earlierTopicHeader = `user-${topicHeader}`

/** The Kafka topics that a message has crossed, as `crossingOf` names them, the oldest first. */
export type Crossed = ReadonlyArray<string>

/** Topics of different Kafka clusters may have the same name. Neither part has a slash or a space. */
export const crossingOf = (clusterId: string, topic: string): string => `${encodeURIComponent(clusterId)}/${topic}`

/** A path that is this long counts as a loop. */
export const maxCrossings = 16

export const isLoop = (crossed: Crossed, crossing: string): boolean =>
  crossed.includes(crossing) || crossed.length >= maxCrossings

export interface KafkaPath {
  /** The name of the broker or cluster that has written the record (broker/session/bridges/bridgeIdentity.ts). */
  readonly broker: string
  /** Ends with the topic that the broker has written to. */
  readonly crossed: Crossed
}

/** As in "7f3a9c01 CLUSTER/orders,CLUSTER/audit". */
export const pathText = ({ broker, crossed }: KafkaPath): string => `${broker} ${crossed.join()}`

export const parsePath = (text: string): KafkaPath | undefined => {
  const [, broker, crossed = ""] = /^(\S{1,64}) (\S{1,8192})$/.exec(text) ?? []
  return broker === undefined ? undefined : { broker, crossed: crossed.split(",").slice(-maxCrossings) }
}
