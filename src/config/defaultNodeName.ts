// The name of a node that has none in its settings. `ctl alerts history` leaves it out.
export const defaultNodeName = "emqttd@127.0.0.1"
