// Lists the options of `emqttd pub`, `sub`, `request` and `bench`. The parser, the help, the manual page and the
// completions use these tables. The first three have the letters and names of the mosquitto clients.

export interface ClientOption {
  /** As typed, the letter first and the long name last. */
  readonly names: readonly [string, ...ReadonlyArray<string>]
  /** The name of its value in the help. Absent if the option has none. */
  readonly value?: string
  readonly help: string
}

export type ClientOptions = { readonly [name: string]: ClientOption }

const brokerOptions = {
  host: { names: ["-h", "--host"], value: "HOST", help: "Host of the broker (localhost)" },
  port: { names: ["-p", "--port"], value: "N", help: "Port of the broker (1883, with TLS 8883)" },
  unix: { names: ["--unix"], value: "FILE", help: "Connect to a Unix socket instead of host and port" },
  username: { names: ["-u", "--username"], value: "NAME", help: "User name" },
  password: { names: ["-P", "--pw"], value: "PASSWORD", help: "Password" },
  data: {
    names: ["--data"],
    value: "DIRECTORY",
    help: "Data directory of the broker on this machine, to log in without a password (as for emqttd ctl)"
  },
  config: { names: ["--config"], value: "FILE", help: "Config file that names this data directory" },
  anonymous: { names: ["--anonymous"], help: "Do not log in through the data directory" },
  caFile: {
    names: ["--cafile"],
    value: "FILE",
    help: "Use TLS and trust the certificate authorities in this PEM file"
  },
  caPath: {
    names: ["--capath"],
    value: "DIRECTORY",
    help: "Use TLS and trust the certificate authorities in the PEM files of this directory"
  },
  tlsVersion: {
    names: ["--tls-version"],
    value: "VERSION",
    help: "Oldest version of TLS to accept: tlsv1.3, tlsv1.2 or tlsv1.1 (tlsv1.2)"
  },
  systemCa: { names: ["--tls-use-os-certs"], help: "Use TLS and trust the CAs that the system knows" },
  certificate: { names: ["--cert"], value: "FILE", help: "Certificate of this client, PEM" },
  key: { names: ["--key"], value: "FILE", help: "Private key of this client, PEM" },
  insecure: { names: ["--insecure"], help: "Accept a certificate for another host name. For tests only" }
} satisfies ClientOptions

const help = { names: ["--help"], help: "Show this help" } satisfies ClientOption

const session = {
  url: {
    names: ["-L", "--url"],
    value: "URL",
    help: "Host, port, user, password and topic at once: mqtt[s]://[USER[:PASSWORD]@]HOST[:PORT]/TOPIC"
  },
  version: { names: ["-V", "--protocol-version"], value: "VERSION", help: "MQTT version: 5, 311 or 31 (311)" },
  clientId: { names: ["-i", "--id"], value: "ID", help: "Client id (the broker assigns one)" },
  idPrefix: { names: ["-I", "--id-prefix"], value: "TEXT", help: "Client id: this text and the process id" },
  keepAlive: { names: ["-k", "--keepalive"], value: "SECONDS", help: "Keep alive, 5 to 65535 (60)" },
  persistent: {
    names: ["-c", "--disable-clean-session"],
    help: "Continue the session of this client id and keep it after the end. Needs -i"
  },
  expiry: {
    names: ["-x", "--session-expiry"],
    value: "SECONDS",
    help: "How long the broker keeps the session, with MQTT 5; -1: for ever (0, with -c for ever)"
  },
  willTopic: { names: ["--will-topic"], value: "TOPIC", help: "Topic of the will" },
  willPayload: { names: ["--will-payload"], value: "TEXT", help: "Payload of the will (empty)" },
  willQoS: { names: ["--will-qos"], value: "N", help: "QoS of the will (0)" },
  willRetain: { names: ["--will-retain"], help: "The will is retained" },
  property: {
    names: ["-D", "--property"],
    value: "PACKET NAME VALUE",
    help:
      "Add an MQTT 5 property: -D publish content-type text/plain, -D connect user-property KEY VALUE; may be repeated"
  },
  debug: { names: ["-d", "--debug"], help: "Print a line for each packet" },
  quiet: { names: ["--quiet"], help: "Print no errors" },
  noDelay: { names: ["--nodelay"], help: "Has no effect: this client never delays packets" }
} satisfies ClientOptions

export const pubOptions = {
  topic: { names: ["-t", "--topic"], value: "TOPIC", help: "Topic of the message" },
  message: { names: ["-m", "--message"], value: "TEXT", help: "Send this text, or these bytes" },
  file: { names: ["-f", "--file"], value: "FILE", help: "Send the content of a file" },
  lines: { names: ["-l", "--stdin-line"], help: "Send each line of standard input as a message" },
  input: { names: ["-s", "--stdin-file"], help: "Send all of standard input as one message" },
  empty: { names: ["-n", "--null-message"], help: "Send an empty message; with -r it deletes the retained message" },
  qos: { names: ["-q", "--qos"], value: "N", help: "QoS 0, 1 or 2 (0)" },
  retain: { names: ["-r", "--retain"], help: "The broker retains the message" },
  pretty: { names: ["--pretty"], help: "Has no effect: only emqttd sub prints JSON" },
  repeat: { names: ["--repeat"], value: "COUNT", help: "Send the message several times (1)" },
  repeatDelay: { names: ["--repeat-delay"], value: "SECONDS", help: "Pause between two repetitions (0)" },
  inflight: {
    names: ["-M", "--max-inflight"],
    value: "COUNT",
    help: "With -l: this many messages may wait for their acknowledgement (20)"
  },
  ...brokerOptions,
  ...session,
  help
} satisfies ClientOptions

export const subOptions = {
  topic: { names: ["-t", "--topic"], value: "FILTER", help: "Subscribe to this topic filter; may be repeated" },
  qos: { names: ["-q", "--qos"], value: "N", help: "Highest QoS of the messages: 0, 1 or 2 (0)" },
  since: {
    names: ["--since"],
    value: "START",
    help: "Print the history first, from an age such as 1h, an ISO time, last10 or earliest. A stream must keep it"
  },
  until: { names: ["--until"], value: "END", help: "End after the messages up to an age, an ISO time, or now" },
  verbose: { names: ["-v", "--verbose"], help: "Print the topic before the payload" },
  format: {
    names: ["-F", "--format"],
    value: "FORMAT",
    help: "Print messages in this format: %t topic, %p payload, %q QoS, %I time, %j JSON (docs/reference/client.md)"
  },
  pretty: { names: ["--pretty"], help: "Spread the JSON of -F %j and -F %J over several lines" },
  decode: {
    names: ["--decode"],
    help: "Print payloads in a format that the broker declares as JSON. It needs access to $SYS/payloads"
  },
  sparkplug: {
    names: ["--sparkplug"],
    help: "Print Sparkplug B as JSON, and subscribe to its births too. On a terminal it is JSON anyway, except with -F"
  },
  noNewline: { names: ["-N", "--no-newline"], help: "Print no line end after a message" },
  count: { names: ["-C", "--count"], value: "COUNT", help: "End after this many messages" },
  timeout: { names: ["-W", "--timeout"], value: "SECONDS", help: "End after this time, with exit code 27" },
  filterOut: { names: ["-T", "--filter-out"], value: "FILTER", help: "Do not print these topics; may be repeated" },
  unsubscribe: {
    names: ["-U", "--unsubscribe"],
    value: "FILTER",
    help: "Unsubscribe from this filter; may be repeated"
  },
  exitAfterSubscribe: {
    names: ["-E", "--exit-after-subscribe"],
    help: "End when the broker has accepted the subscriptions"
  },
  noRetained: { names: ["-R", "--no-retained"], help: "Do not print retained messages" },
  retainedOnly: { names: ["--retained-only"], help: "Print retained messages only, and end at the first other one" },
  removeRetained: { names: ["--remove-retained"], help: "Delete each retained message that arrives" },
  retainAsPublished: { names: ["--retain-as-published"], help: "Keep the retain flag of the publisher (MQTT 5)" },
  randomFilter: { names: ["--random-filter"], value: "PERCENT", help: "Print only a random part, 0.1 to 100 (100)" },
  ...brokerOptions,
  ...session,
  help
} satisfies ClientOptions

export const requestOptions = {
  topic: { ...pubOptions.topic, help: "Topic of the request" },
  responseTopic: {
    names: ["-e", "--response-topic"],
    value: "TOPIC",
    help: "Topic or filter of the reply. MQTT 3 needs it (a new one below TOPIC/reply/)"
  },
  match: {
    names: ["--match-field"],
    value: "FIELD",
    help: "Take only a reply in which this JSON field has the same value as in the request, such as id"
  },
  message: pubOptions.message,
  file: pubOptions.file,
  input: pubOptions.input,
  empty: { ...pubOptions.empty, help: "Send an empty message" },
  qos: { ...pubOptions.qos, help: "QoS of the request and of the subscription: 0, 1 or 2 (0)" },
  timeout: { ...subOptions.timeout, help: "End after this time, with exit code 27. A queued request expires then" },
  receipt: {
    names: ["--receipt"],
    value: "TOPIC",
    help: "Get a receipt of emqttd on this topic, and print it after a time-out. You need the right to publish there"
  },
  verbose: subOptions.verbose,
  format: subOptions.format,
  pretty: subOptions.pretty,
  noNewline: subOptions.noNewline,
  noRetained: { ...subOptions.noRetained, help: "Has no effect: a retained message is never the reply" },
  ...brokerOptions,
  ...session,
  version: { ...session.version, help: "MQTT version: 5, 311 or 31 (5)" },
  help
} satisfies ClientOptions

export const benchOptions = {
  clients: {
    names: ["-n", "--clients"],
    value: "N",
    help: "Number of clients. Each publishes to one topic and subscribes to it (10)"
  },
  publishers: { names: ["--publishers"], value: "N", help: "Number of clients that publish (all)" },
  topics: {
    names: ["-t", "--topics"],
    value: "N",
    help: "Number of topics. Clients share them if there are fewer topics than clients (one for each client)"
  },
  qos: { names: ["-q", "--qos"], value: "N", help: "QoS of messages and subscriptions: 0, 1 or 2 (0)" },
  size: { names: ["-s", "--size"], value: "BYTES", help: "Size of a payload, at least 8 (64)" },
  rate: {
    names: ["-r", "--rate"],
    value: "N",
    help: "Messages a second of all publishers (as fast as the broker delivers)"
  },
  seconds: { names: ["-W", "--seconds"], value: "SECONDS", help: "Measure for this time (10)" },
  json: { names: ["--json"], help: "Print the result as one JSON object" },
  version: { names: ["-V", "--protocol-version"], value: "VERSION", help: "MQTT version: 5, 311 or 31 (311)" },
  ...brokerOptions,
  help
} satisfies ClientOptions

export interface ClientCommand {
  readonly description: string
  readonly options: ClientOptions
  readonly examples: ReadonlyArray<{ readonly command: string; readonly description?: string }>
}

export const clientCommands = {
  pub: {
    description: "Publish messages, with the options of mosquitto_pub",
    options: pubOptions,
    examples: [
      { command: "emqttd pub -t hall/lamp -m on", description: "Send a message to the broker on this machine" },
      {
        command: "emqttd pub -h broker.example -u ann -P secret -t hall/lamp -m on -q 1 -r",
        description: "Retained, QoS 1"
      },
      { command: "tail -f sensor.log | emqttd pub -t log -l", description: "Send each line as a message" }
    ]
  },
  sub: {
    description: "Subscribe to topics and print the messages, with the options of mosquitto_sub",
    options: subOptions,
    examples: [
      { command: "emqttd sub -t '#' -v", description: "Print all messages with their topics" },
      { command: "emqttd sub -t hall/lamp -C 1 -W 5", description: "Wait up to 5 seconds for one message" },
      { command: "emqttd sub -t 'hall/#' -F '%I %t %p'", description: "Print time, topic and payload" },
      { command: "emqttd sub -t 'hall/#' --since 1h --until now", description: "Print the last hour, and end" }
    ]
  },
  request: {
    description: "Publish a request and print its reply, with the options of mosquitto_rr",
    options: requestOptions,
    examples: [
      { command: "emqttd request -t gate-3/command -m open -q 1 -W 10", description: "Ask an MQTT 5 device" },
      {
        command: "emqttd request -t cmnd/plug/POWER -m ON -e stat/plug/RESULT -W 10",
        description: "Ask a device that replies on a fixed topic"
      }
    ]
  },
  bench: {
    description: "Measure how fast a broker delivers messages",
    options: benchOptions,
    examples: [
      { command: "emqttd bench", description: "10 clients for 10 seconds, as fast as the broker delivers" },
      {
        command: "emqttd bench -n 100 -r 5000 -q 1",
        description: "Latency of 100 clients with 5,000 messages a second"
      },
      { command: "emqttd bench -n 50 --publishers 1 -t 1", description: "One publisher, 50 subscribers" },
      { command: "emqttd bench -h broker.example -W 60 --json", description: "Another broker, for a minute, as JSON" }
    ]
  }
} satisfies { readonly [name: string]: ClientCommand }

export type ClientCommandName = keyof typeof clientCommands

export const isClientCommand = (name: string): name is ClientCommandName => Object.hasOwn(clientCommands, name)
