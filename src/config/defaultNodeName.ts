// The name of a node that has none in its settings. Plain code, because a health check loads it.
export const defaultNodeName = "emqttd@127.0.0.1"
