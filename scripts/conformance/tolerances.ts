// Where the broker deliberately accepts what a standard forbids, or reads it loosely. render.ts makes a table of them.

export interface Tolerance {
  readonly clause: string
  readonly client: string
  readonly broker: string
  /** How an operator gets the strict behaviour. */
  readonly strict: string
}

export const tolerances: ReadonlyArray<Tolerance> = [
  {
    clause: "MQTT5-4.3.3-10, MQTT-4.3.3-2",
    client: "sends a new QoS 2 message with an identifier that waits for PUBREL, because it has lost its state",
    broker:
      "delivers it. Only [a repeat of the same message](../concepts/sessions.md#a-publisher-that-restarts) is a duplicate",
    strict: "none"
  },
  {
    clause: "MQTT5-3.3.1-1, MQTT-3.3.1-1",
    client: "repeats a QoS 2 message without DUP",
    broker: "recognizes the repeat by its content",
    strict: "none"
  },
  {
    clause: "MQTT5-3.3.4-7",
    client: "exceeds the announced Receive Maximum",
    broker: "accepts up to `session.max_awaiting_pubrel` open QoS 2 messages. It never counts those with QoS 1",
    strict:
      "set `connection.receive_maximum`; this affects only QoS 2 from clients, not from the remote broker of a bridge"
  },
  {
    clause: "MQTT5-3.2.2-17, MQTT5-3.2.2-18, MQTT5-3.3.2-9",
    client: "uses a topic alias in a persistent session, where CONNACK offers none",
    broker: "accepts 64 aliases",
    strict: "set `connection.topic_alias_maximum`"
  },
  {
    clause: "MQTT5-4.3.3-4",
    client: "sends PUBREL after a PUBREC that refuses its message",
    broker: "responds with PUBCOMP 0x92, until the session moves or the broker restarts",
    strict: "none"
  },
  {
    clause: "MQTT5-3.3.2-15",
    client: "sends or gets a Response Topic in a tenant, below a mount point or over a bridge",
    broker:
      "adds or removes the prefix, as for the topic, so that [the reply arrives](tenants.md#topics-and-client-ids). Two clients of one tenant see it unaltered",
    strict: "none for tenants; leave `mount_response_topic` of a listener and `map_response_topic` of a bridge off"
  },
  {
    clause: "MQTT 5.0, section 3.7.2.1",
    client: "sends PUBREL for any other unknown identifier",
    broker: "responds with Success and not 0x92, because clients repeat the PUBREL of a delivered message",
    strict: "none"
  }
]
