// `[connection]`: what a client may send, and what CONNACK announces.
import { choice, decimal, duration, integer, mqttText, size, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const connection = section({
  isLive: true,
  fields: {
    connectTimeoutMillis: setting("connect_timeout", "Time limit for CONNECT", duration("100ms", "10m"), "10s")`
      Time limit from the accepted socket to a complete CONNECT, {range}. After it the socket is closed. Each 1,000
      bytes that arrive add one second. Raise it for satellite links.`,
    maxPacketSize: setting("max_packet_size", "Maximum message size", size("128B", "268435460B"), "16MiB", "uniform")`
      The largest packet that a client may send. The broker disconnects a client that sends a larger one. Each client
      can make the broker hold this amount of memory.

      The range is {range}, which is MQTT's own limit. MQTT 5 clients are told the value. A larger packet gets
      DISCONNECT 0x95 Packet too large (3.x: closed) as soon as its header is read. In a cluster and with workers,
      cluster.max_frame must be larger, and the default is 256 KiB less than cluster.max_frame.`,
    maxConnectSize: setting("max_connect_size", "Maximum CONNECT size", size("128B", "268435460B"), "128KiB")`
      The largest CONNECT, {range}, and at most max_packet_size. While authentication is slow, unknown clients can use
      this amount of memory times overload.max_handshakes. A client with a larger CONNECT is disconnected as soon as its
      header is read, and the log has a line. Raise it if wills and passwords of 64 KiB each are needed.`,
    maxClientIdLength: setting(
      "max_client_id_length",
      "Maximum client id length",
      integer(23, 65_535),
      1_024,
      "uniform"
    )`
      Length of a client id in bytes, {range}. A longer one gets CONNACK 0x85 Client Identifier not valid (3.x: 2).`,
    keepAliveMultiplier: setting("keep_alive_multiplier", "Keep alive tolerance", decimal(1, 10), 1.5)`
      A client that is silent for its Keep Alive times this factor (90 s for 60 s and 1.5) gets DISCONNECT 0x8D Keep
      Alive timeout (3.x: closed), and its will is published. {range}; MQTT specifies 1.5. A client is not silent while
      a large packet arrives from it with at least 100 bytes a second, or while it reads a backlog of messages.`,
    maxKeepAliveSeconds: setting("max_keep_alive", "Maximum keep alive", integer(0, 65_535), 0)`
      The longest Keep Alive in seconds, {range}; 0 = any. It replaces a longer or missing Keep Alive. MQTT 5 clients
      are told (Server Keep Alive); 3.x clients cannot be told, but the value applies to them too: they are disconnected
      if they are silent for longer than it allows. Set it to find dead connections behind NAT sooner.`,
    maxTopicLevels: setting("max_topic_levels", "Maximum topic levels", integer(1, 1024), 128, "uniform")`
      Levels of a topic name or filter, {range}; "a/b/c" has three. A deeper one gets DISCONNECT 0x90 Topic Name invalid
      for a PUBLISH, or SUBACK 0x8F Topic Filter invalid (3.1.1: 0x80) for a subscription.`,
    maxTopicLength: setting("max_topic_length", "Maximum topic length", integer(1, 65_535), 65_535, "uniform")`
      Length of a topic name or filter in bytes, {range} (MQTT's own limit). A longer one gets the same responses as with
      max_topic_levels.`,
    refusesControl: setting("refuse_control_characters", "Refuse control characters", trueOrFalse, true)`
      Whether the broker refuses control characters, such as a tab, and Unicode noncharacters in topic names,
      properties of messages and client ids. Strict subscribers disconnect at them. The publisher gets DISCONNECT 0x90
      Topic Name invalid, or 0x81 for a property (3.x: closed). Subscribers do not get retained messages that have them.`,
    topicAliasMaximum: setting("topic_alias_maximum", "Incoming topic aliases", integer(-1, 65_535), -1)`
      Topic aliases that an MQTT 5 client may set, {range}. 0 = none. -1 = automatic: 64 are accepted, but not offered
      to a client with a persistent session, because Paho for Java repeats messages with the aliases of its old
      connection. Any other value is offered to all clients. A higher alias gets DISCONNECT 0x94 Topic Alias invalid.
      Raise it for gateways that publish to many long topics. Each alias in use needs about 100 bytes.`,
    outgoingTopicAliasMaximum: setting(
      "outgoing_topic_alias_maximum",
      "Outgoing topic aliases",
      integer(0, 65_535),
      64
    )`
      Topic aliases that the broker uses for messages to a client, {range}, but never more than the client allows. 0 =
      none.`,
    receiveMaximum: setting("receive_maximum", "Receive maximum", integer(0, 65_535), 0)`
      Unfinished QoS 1 and 2 messages that an MQTT 5 client may have sent, {range}, and at most
      session.max_awaiting_pubrel. The client is told this value. A client that sends more gets DISCONNECT 0x93 Receive
      Maximum exceeded. 0 = automatic: the client is told 100, and may exceed that up to session.max_awaiting_pubrel, as
      Paho for Python does after a reconnect. Raise it for bridges that publish with QoS 2 over slow links.`,
    writeHighWatermarkBytes: setting("write_high_watermark", "Send buffer", size("0B", "1GiB"), "0B")`
      Bytes that may wait in the socket of a slow client, {range}. Above it QoS 0 messages for this client are dropped
      and counted, and QoS 1 and 2 messages stay in its queue. Slow clients can use this amount of memory each. "0B" =
      automatic: above 1 MiB, messages of any QoS wait in the queue.`,
    mailboxBytes: setting("mailbox_size", "Receive buffer", size("1KiB", "16MiB"), "64KiB")`
      Bytes received from a client and not yet handled, {range}. At this limit, the broker stops reading from the
      client, which then has to wait. Up to 256 KiB more may arrive within one turn, and one read may bring 512 KiB.`,
    serverReference: setting("server_reference", "Other server", mqttText, "")`
      Another server for MQTT 5 clients: "host:port". They get it when this node shuts down (Server Reference of
      DISCONNECT) or is overloaded (of CONNACK, see overload.redirect). "" = none.`,
    responseInformation: setting("response_information", "Prefix of response topics", mqttText, "")`
      The start of the reply topics for MQTT 5 clients that request Response Information. "" = none.`,
    retainAvailable: setting("retain_available", "Allow retained messages", trueOrFalse, true, "uniform")`
      Whether clients may retain messages. MQTT 5 clients are told. With false, a retained PUBLISH or will gets 0x9A
      Retain not supported (3.x: closed).`,
    wildcardAvailable: setting("wildcard_available", "Allow wildcards", trueOrFalse, true, "uniform")`
      Whether subscriptions may have the wildcards + and #. MQTT 5 clients are told. With false, such a filter gets
      SUBACK 0xA2 Wildcard Subscriptions not supported (3.1.1: 0x80).`,
    sharedAvailable: setting("shared_available", "Allow shared subscriptions", trueOrFalse, true, "uniform")`
      Whether clients may share subscriptions, as in "$share/group/filter". MQTT 5 clients are told. With false, such
      a filter gets SUBACK 0x9E Shared Subscriptions not supported (3.1.1: 0x80).`,
    maximumQoS: setting("maximum_qos", "Maximum QoS", choice([0, 1, 2]), 2, "uniform")`
      The highest QoS that clients may use: 0, 1 or 2. MQTT 5 clients are told. A PUBLISH or will above it gets 0x9B
      QoS not supported (3.x: closed). Subscriptions are granted at most this QoS.`
  }
})

export type ConnectionSettings = typeof connection.defaults

/** The Receive Maximum that clients and remote brokers are told. */
export const announcedReceiveMaximum = ({ receiveMaximum }: ConnectionSettings): number => receiveMaximum || 100

export const acceptedTopicAliases = ({ topicAliasMaximum }: ConnectionSettings): number =>
  topicAliasMaximum < 0 ? 64 : topicAliasMaximum

/** The Topic Alias Maximum of CONNACK. */
export const offeredTopicAliases = (settings: ConnectionSettings, isPersistent: boolean): number =>
  isPersistent && settings.topicAliasMaximum < 0 ? 0 : acceptedTopicAliases(settings)
