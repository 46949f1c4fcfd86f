// Defines the scenarios of the benchmarks: the load, and the figures to read from the result. `bar` is the value that
// emqttd has to reach.
import { grouped, numberFrom } from "./figures.ts"

export type Bar =
  | { readonly kind: "times"; readonly least: number } // `least` times as good as the best other broker in the same run
  | { readonly kind: "at least"; readonly least: number }
  | { readonly kind: "at most"; readonly most: number }
  /** The figure of emqttd in another scenario, multiplied by `times` and increased by `plus`. */
  | { readonly kind: "own"; readonly scenario: string; readonly times: number; readonly plus: number }

/** The transport of the clients. */
export type Transport = "tcp" | "tls" | "ws"

/** Whether emqttd writes its state to disk. It does with "default" too, but only loads with "kept" measure the store. */
export type Keeping = "default" | "kept" | "nothing"

/** What makes emqttd store each message: an offline subscriber, a stream, or a message rule that writes to a file. */
export type Stores = "offline" | "history" | "rule"

/**
 * Whether clients have a user name and a password. "cheap" uses as few hash iterations as mosquitto_passwd (101).
 * "costly" uses 100,000. "remembered" uses 100,000 too, but emqttd caches successful logins.
 */
export type Users = "none" | "cheap" | "costly" | "remembered"

export type TokenAlgorithm = "ES256" | "RS256"

export interface Figure {
  readonly key: string
  readonly title: string
  readonly better: "higher" | "lower"
  readonly unit: "" | "µs" | "ms" | "bytes"
  readonly bar?: Bar
  /** True for a figure that only the report for the terminal shows. */
  readonly isDetail?: true
}

export interface Scenario {
  readonly id: string
  readonly title: string
  /** The arguments of the load generator, or the name of another program. */
  readonly load: ReadonlyArray<string> | "subscribe" | "recovery" | "restart"
  /** 2 if publishers and subscribers are on different nodes of a cluster. */
  readonly nodes?: 2
  /** The number of processes of emqttd and of the floor, and of threads of FlashMQ. */
  readonly workers?: number
  /** The least warm-up of emqttd and RabbitMQ. The brokers in C and C++ and the small floor need less. */
  readonly warmupSeconds?: number
  /** How often a load without `--secs` runs on other topics before it is measured. */
  readonly warmupRuns?: number
  /** The least length of a run. */
  readonly seconds?: number
  /** The most runs, for a scenario that takes long. */
  readonly runs?: number
  /** Without another broker, the ratio compares with this scenario of emqttd, run by run. */
  readonly beside?: string
  readonly timed: boolean // true if the load generator takes --secs
  /** The default is tcp. */
  readonly transport?: Transport
  readonly keeping?: Keeping
  readonly stores?: Stores | undefined
  /** True for a run without any warm-up. */
  readonly isCold?: true
  readonly users?: Users
  /** The devices of a fleet log in with tokens. */
  readonly tokens?: TokenAlgorithm
  readonly figures: ReadonlyArray<Figure>
}

export const benchUser = { name: "ann", password: "sesame" }

const perCpu = (bar?: Bar): ReadonlyArray<Figure> => [
  {
    key: "msgs_per_broker_cpu_s",
    title: "messages per CPU second",
    better: "higher",
    unit: "",
    ...(bar && { bar })
  },
  { key: "delivered_per_s", title: "messages per second", better: "higher", unit: "", isDetail: true }
]

const pubsub = (
  id: string,
  title: string,
  options: string,
  bar?: Bar
): Scenario => ({ id, title, load: ["pubsub", ...options.split(" ")], timed: true, figures: perCpu(bar) })

/** The same scenario on two nodes. The bar is the figure of one node. */
const acrossNodes = (id: "qos0" | "qos1" | "qos2", options: string): Scenario => ({
  ...pubsub(
    `cluster-${id}`,
    `100 pairs, QoS ${id.slice(3)}, across two nodes`,
    options
  ),
  nodes: 2,
  beside: id,
  figures: perCpu({ kind: "own", scenario: id, times: 0.6, plus: 0 })
})

const times = (least: number): Bar => ({ kind: "times", least })

/** The same scenario with four workers. `bar` is for its first figure. */
const onWorkers = (scenario: Scenario, bar?: Bar): Scenario => ({
  ...scenario,
  id: `workers-${scenario.id}`,
  title: `${scenario.title}; four workers`,
  workers: 4,
  // Each worker compiles the same code.
  warmupSeconds: 30,
  beside: scenario.id,
  figures: scenario.figures.slice(0, 2).map(({ bar: _bar, ...figure }, at) => ({
    ...figure,
    ...at === 0 && bar && { bar }
  }))
})

/** Figures of loopDelay.ts, which only emqttd has. */
const loopFigures: ReadonlyArray<Figure> = [
  { key: "loop_max_ms", title: "longest delay of the event loop", better: "lower", unit: "ms", isDetail: true },
  { key: "loop_own_p99_9_ms", title: "delay by its own work, p99.9", better: "lower", unit: "ms", isDetail: true },
  {
    key: "loop_own_max_ms",
    title: "longest delay of the event loop by its own work",
    better: "lower",
    unit: "ms",
    bar: { kind: "at most", most: 20 },
    isDetail: true
  }
]

/** The messages stay in the broker. store.ts measures their delivery. */
const offline = (id: string, storage: string, keeping: Keeping): Scenario => ({
  id,
  title: `100,000 messages for 1,000 absent clients, ${storage}`,
  keeping,
  load: ["offline", ..."--conns 1000 --count 100 --qos 1 --window 100 --leave".split(" ")],
  timed: false,
  warmupRuns: 2,
  figures: [storedPerSecond(0.5)]
})

const storedPerSecond = (least: number): Figure => ({
  key: "store_per_s",
  title: "messages stored per second",
  better: "higher",
  unit: "",
  bar: times(least)
})

const pictures = (id: string, sessions: "persistent" | "clean", least: number): Scenario => ({
  ...pubsub(
    id,
    `10 pairs, QoS 1, 64 KiB, ${sessions} sessions`,
    `--pubs 10 --subs 10 --qos 1 --size 65536 --window 2 --outstanding 2${sessions === "clean" ? "" : " --persistent"}`,
    times(least)
  ),
  ...sessions === "persistent" && { keeping: "kept" },
  warmupSeconds: 5
})

const durable = (id: string, storage: string, keeping: Keeping): Scenario => ({
  ...pubsub(
    id,
    `1,000 pairs with durable sessions, ${storage}`,
    "--pubs 1000 --subs 1000 --persistent --qos 1 --window 2 --outstanding 2"
  ),
  keeping,
  warmupSeconds: 10,
  figures: [
    ...perCpu(times(0.9)),
    { key: "ack_p99_us", title: "PUBACK, p99", better: "lower", unit: "µs", isDetail: true },
    ...loopFigures
  ]
})

/** The broker has just started. A client that is refused tries again after a second. */
const storm = (id: string, how: string, ...options: ReadonlyArray<string>): Scenario => ({
  id,
  title: `15,000 clients connect ${how}`,
  load: ["fleet", ..."--conns 15000 --sources 1000 --qos 1 --keepalive 600".split(" "), ...options],
  timed: false,
  figures: [
    { key: "served_ms", title: "time until all have subscribed", better: "lower", unit: "ms", bar: times(0.8) },
    { key: "retries", title: "refused attempts", better: "lower", unit: "", isDetail: true }
  ]
})

export const fleetDevices = numberFrom("DEVICES", 10_000)

/** See measureFleet.ts. The first figure is the one that counts. */
const fleet = (id: string, how: string, first: Figure, ...others: ReadonlyArray<Figure>): Scenario => ({
  id,
  title: `${grouped(fleetDevices)} devices return after a restart, ${how}`,
  load: "restart",
  timed: false,
  figures: [
    first,
    ...others,
    { key: "since_start_ms", title: "time until 99 % are back", better: "lower", unit: "ms" },
    {
      key: "latency_p99_ms",
      title: "latency of a connected client, p99",
      better: "lower",
      unit: "ms",
      bar: { kind: "at most", most: 50 }
    },
    { key: "retries", title: "failed attempts", better: "lower", unit: "", isDetail: true }
  ]
})

const cpuOfDevice: Figure = { key: "cpu_us", title: "CPU time for each device", better: "lower", unit: "µs" }

/** See measureTokens.ts. */
const tokenFleet = (tokens: TokenAlgorithm): Scenario => ({
  ...fleet(`${tokens.toLowerCase()}-fleet`, `tokens with ${tokens}`, cpuOfDevice),
  tokens,
  figures: [
    {
      key: "to_bare",
      title: "CPU time as a multiple of the signature and an anonymous device",
      better: "lower",
      unit: "",
      bar: { kind: "at most", most: 1.5 }
    },
    cpuOfDevice,
    { key: "anonymous_us", title: "CPU time for an anonymous device", better: "lower", unit: "µs" },
    { key: "signature_us", title: "CPU time of the bare signature check", better: "lower", unit: "µs" }
  ]
})

/** The load of a usual installation. Few messages share a wake-up, so each costs far more than at full load. */
const ordinary = (id: string, title: string, stores?: Stores): Scenario => ({
  ...pubsub(id, title, "--pubs 1000 --subs 1000 --qos 1 --rate 2000"),
  ...stores && { stores, beside: "ordinary" },
  warmupSeconds: 20,
  seconds: 6,
  runs: 5,
  figures: [
    {
      key: "cpu_us_per_message",
      title: "CPU time for each message",
      better: "lower",
      unit: "µs",
      ...stores && { bar: { kind: "own", scenario: "ordinary", times: stores === "rule" ? 2.2 : 1.7, plus: 0 } }
    },
    {
      key: "latency_p99_us",
      title: "latency, p99",
      better: "lower",
      unit: "µs",
      ...stores && { bar: { kind: "own", scenario: "ordinary", times: 3, plus: 0 } }
    },
    ...stores === undefined ? [] : [syncs]
  ]
})

const syncs: Figure = {
  key: "syncs_per_s",
  title: "syncs per second",
  better: "lower",
  unit: "",
  bar: { kind: "at most", most: 100 }
}

/** Publishers that send as soon as their PUBACKs come. The commit delay must not slow them down. */
const windowed = (publishers: number, window: number): Scenario => ({
  id: `window-${publishers}x${window}`,
  title: `${publishers} × ${window} messages in flight for an offline client`,
  load: `pubsub --layout fanin --subs 0 --qos 1 --pubs ${publishers} --window ${window}`.split(" "),
  timed: true,
  stores: "offline",
  warmupSeconds: 3,
  figures: [{ key: "sent_per_s", title: "messages per second", better: "higher", unit: "" }]
})

const churnFigures: ReadonlyArray<Figure> = [
  { key: "cycles_per_broker_cpu_s", title: "cycles per CPU second", better: "higher", unit: "" },
  { key: "cycles_per_s", title: "cycles per second", better: "higher", unit: "", isDetail: true }
]

const single: ReadonlyArray<Scenario> = [
  ordinary("ordinary", "nothing is stored"),
  ordinary("ordinary-offline", "one more subscriber is offline", "offline"),
  ordinary("ordinary-history", "a stream keeps the history", "history"),
  ordinary("ordinary-rule", "a message rule writes to a file", "rule"),
  windowed(1, 1),
  windowed(1, 10),
  windowed(1, 20),
  windowed(10, 10),
  {
    ...pubsub(
      "rule",
      "100 pairs, QoS 1, with a message rule that writes to a file",
      "--pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20"
    ),
    stores: "rule",
    warmupSeconds: 10
  },
  pubsub("qos0", "100 pairs, QoS 0", "--pubs 100 --subs 100 --qos 0 --outstanding 20", times(2.5)),
  pubsub(
    "qos0-1k",
    "100 pairs, QoS 0, 1 KiB",
    "--pubs 100 --subs 100 --qos 0 --outstanding 20 --size 1024",
    times(1.6)
  ),
  pubsub("qos1", "100 pairs, QoS 1", "--pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20", times(2)),
  pubsub("qos2", "100 pairs, QoS 2", "--pubs 100 --subs 100 --qos 2 --window 20 --outstanding 20", times(1.5)),
  acrossNodes("qos0", "--pubs 100 --subs 100 --qos 0 --outstanding 20"),
  acrossNodes("qos1", "--pubs 100 --subs 100 --qos 1 --window 20 --outstanding 20"),
  acrossNodes("qos2", "--pubs 100 --subs 100 --qos 2 --window 20 --outstanding 20"),
  pubsub("fanout", "fan-out, 1 to 1,000, QoS 0", "--layout fanout --pubs 1 --subs 1000 --outstanding 20", times(2.5)),
  pubsub(
    "fanout-qos1",
    "fan-out, 1 to 1,000, QoS 1",
    "--layout fanout --pubs 1 --subs 1000 --outstanding 20 --qos 1 --window 20"
  ),
  pubsub("fanin", "fan-in, 1,000 to 1, QoS 0", "--layout fanin --pubs 1000 --subs 1 --outstanding 2", times(1.5)),
  pubsub(
    "shared",
    "fan-in, 1,000 to a shared group of 4, QoS 0",
    "--layout shared --pubs 1000 --subs 4 --outstanding 2",
    times(1.2)
  ),
  pubsub(
    "wildcard",
    "1,000 subscribers with wildcards, QoS 0",
    "--layout wild --pubs 10 --subs 1000 --outstanding 200",
    times(1.5)
  ),
  pubsub("sparse", "2,000 pairs, QoS 1, 10,000 messages a second", "--pubs 2000 --subs 2000 --qos 1 --rate 10000"),
  // Before emqttd acknowledges a message, the message is on disk or its subscribers have acknowledged it. Mosquitto
  // and FlashMQ keep it in memory.
  durable("durable", "on disk", "kept"),
  durable("durable-off", "in memory", "nothing"),
  pictures("pictures", "persistent", 0.7),
  pictures("pictures-clean", "clean", 1),
  {
    ...pubsub(
      "qos2-single",
      "one QoS 2 message at a time to a persistent session, MQTT 5",
      "--qos 2 --window 1 --outstanding 1 --v5 --persistent"
    ),
    keeping: "kept",
    warmupSeconds: 5,
    figures: [{ key: "delivered_per_s", title: "messages per second", better: "higher", unit: "", bar: times(0.25) }]
  },
  {
    id: "retain",
    title: "100,000 new retained messages, on disk",
    keeping: "kept",
    load: ["retain", ..."--count 100000 --qos 1 --window 100 --leave".split(" ")],
    timed: false,
    warmupRuns: 2,
    figures: [storedPerSecond(0.4)]
  },
  offline("offline", "on disk", "kept"),
  offline("offline-off", "in memory", "nothing"),
  {
    id: "recovery",
    title: "start with 1,000,000 queued messages",
    load: "recovery",
    timed: false,
    figures: [
      {
        key: "ready_ms",
        title: "time until clients can connect",
        better: "lower",
        unit: "ms",
        bar: { kind: "at most", most: 10_000 }
      },
      {
        key: "peak_rss_bytes",
        title: "highest memory",
        better: "lower",
        unit: "bytes",
        bar: { kind: "at most", most: 1024 ** 3 }
      }
    ]
  },
  {
    id: "latency",
    title: "10,000 messages a second, QoS 1",
    load: ["pubsub", "--pubs", "100", "--subs", "100", "--qos", "1", "--rate", "10000", "--warmup", "2"],
    timed: true,
    figures: [
      {
        key: "latency_p50_us",
        title: "latency, p50",
        better: "lower",
        unit: "µs",
        bar: times(1)
      },
      {
        key: "latency_p99_us",
        title: "latency, p99",
        better: "lower",
        unit: "µs",
        bar: times(1)
      },
      { key: "latency_p99_9_us", title: "latency, p99.9", better: "lower", unit: "µs", isDetail: true }
    ]
  },
  {
    id: "idle",
    title: "15,000 idle clients with a subscription",
    load: ["conn", "--conns", "15000", "--per-conn", "1", "--hold", "5", "--keepalive", "60"],
    timed: false,
    figures: [
      {
        key: "rss_bytes_per_conn",
        title: "memory per connection",
        better: "lower",
        unit: "bytes",
        bar: times(1.1)
      },
      {
        key: "conns_per_broker_cpu_s",
        title: "connections per CPU second",
        better: "higher",
        unit: "",
        // The process is new, so this figure mostly shows the compiler.
        isDetail: true
      }
    ]
  },
  // These use TLS 1.3 and an ECDSA certificate (P-256), because the brokers and OpenSSL choose that by default.
  {
    ...pubsub("tls-qos0", "100 pairs, QoS 0, over TLS", "--tls --pubs 100 --subs 100 --qos 0 --outstanding 20"),
    transport: "tls"
  },
  {
    id: "tls-idle",
    title: "5,000 idle clients over TLS",
    load: ["conn", "--tls", "--conns", "5000", "--per-conn", "1", "--hold", "5", "--keepalive", "60"],
    timed: false,
    transport: "tls",
    figures: [
      { key: "rss_bytes_per_conn", title: "memory per connection", better: "lower", unit: "bytes" },
      { key: "conns_per_broker_cpu_s", title: "connections per CPU second", better: "higher", unit: "" }
    ]
  },
  // The bars for WebSocket are emqttd's own figures over TCP.
  {
    ...pubsub(
      "ws-qos0",
      "100 pairs, QoS 0, WebSocket, a frame for each write",
      "--ws /mqtt --pubs 100 --subs 100 --qos 0 --outstanding 20",
      { kind: "own", scenario: "qos0", times: 0.6, plus: 0 }
    ),
    transport: "ws"
  },
  {
    ...pubsub(
      "ws-qos0-each",
      "100 pairs, QoS 0, WebSocket, a frame for each packet",
      "--ws /mqtt --ws-each --pubs 100 --subs 100 --qos 0 --outstanding 20",
      { kind: "own", scenario: "qos0", times: 0.6, plus: 0 }
    ),
    transport: "ws"
  },
  {
    id: "ws-idle",
    title: "15,000 idle clients over WebSocket",
    load: ["conn", "--ws", "/mqtt", "--conns", "15000", "--per-conn", "1", "--hold", "5", "--keepalive", "60"],
    timed: false,
    transport: "ws",
    figures: [
      {
        key: "rss_bytes_per_conn",
        title: "memory per connection",
        better: "lower",
        unit: "bytes",
        bar: { kind: "own", scenario: "idle", times: 1, plus: 1024 }
      },
      { key: "conns_per_broker_cpu_s", title: "connections per CPU second", better: "higher", unit: "" }
    ]
  },
  {
    id: "subscribe",
    title: "SUBSCRIBE of 500 filters beside 100,000 subscriptions",
    load: "subscribe",
    timed: false,
    figures: [
      {
        key: "suback_worst_ms",
        title: "time until SUBACK, longest of 20",
        better: "lower",
        unit: "ms",
        bar: { kind: "at most", most: 50 }
      },
      { key: "suback_p50_ms", title: "time until SUBACK, median of 20", better: "lower", unit: "ms" },
      { key: "subscribe_per_s", title: "subscriptions added per second", better: "higher", unit: "", bar: times(1) }
    ]
  },
  {
    id: "subscriptions",
    title: "100,000 subscriptions, 10 in a packet",
    load: ["subs", ..."--count 100000 --conns 100 --batch 10 --wild 20 --leave".split(" ")],
    timed: false,
    warmupRuns: 3,
    figures: [{ key: "subscribe_per_s", title: "added per second", better: "higher", unit: "", bar: times(1) }]
  },
  {
    id: "drain",
    title: "1,000 clients return to 100 messages each",
    keeping: "kept",
    load: ["offline", ..."--conns 1000 --count 100 --qos 1 --window 100".split(" ")],
    timed: false,
    figures: [{ key: "drain_per_s", title: "delivered per second", better: "higher", unit: "" }]
  },
  {
    id: "retained",
    title: "100,000 retained messages",
    load: ["retain", "--count", "100000", "--qos", "1", "--sub-qos", "0", "--window", "100"],
    timed: false,
    figures: [
      {
        key: "replay_per_s",
        title: "sent to a new subscriber per second",
        better: "higher",
        unit: "",
        bar: { kind: "at least", least: 400_000 }
      },
      { key: "store_per_s", title: "stored per second", better: "higher", unit: "", isDetail: true }
    ]
  },
  fleet("fleet", "generated passwords", { ...cpuOfDevice, bar: times(2) }, {
    key: "start_cpu_ms",
    title: "CPU time of the start",
    better: "lower",
    unit: "ms"
  }),
  {
    ...fleet("tls-fleet", "generated passwords, TLS with ECDSA", { ...cpuOfDevice, bar: times(1) }),
    transport: "tls",
    runs: 1
  },
  tokenFleet("ES256"),
  tokenFleet("RS256"),
  {
    ...fleet("chosen-fleet", "chosen passwords", {
      key: "to_hashes",
      title: "time as a multiple of the hashes alone",
      better: "lower",
      unit: "",
      bar: { kind: "at most", most: 1.15 }
    }, cpuOfDevice),
    users: "costly",
    runs: 1
  },
  storm("storm", "at once"),
  // With more handshakes at a time, the load generator is too slow for the time-outs of the brokers.
  { ...storm("tls-storm", "over TLS, 1,000 at a time", "--tls", "--at-once", "1000"), transport: "tls" },
  {
    ...storm("storm-users", "at once with a password", "--user", benchUser.name, "--password", benchUser.password),
    users: "cheap"
  },
  {
    id: "churn",
    title: "connect, subscribe, disconnect",
    load: ["churn", "--conns", "50"],
    timed: true,
    warmupSeconds: 10,
    seconds: 20,
    figures: [
      {
        key: "cycles_per_broker_cpu_s",
        title: "cycles per CPU second",
        better: "higher",
        unit: "",
        bar: times(0.8)
      },
      { key: "cycles_per_s", title: "cycles per second", better: "higher", unit: "", isDetail: true }
    ]
  },
  {
    id: "new-churn",
    title: "the same in the first seconds of a process",
    load: ["churn", "--conns", "50"],
    timed: true,
    isCold: true,
    figures: churnFigures
  },
  {
    id: "tls-churn",
    title: "connect, subscribe, disconnect, over TLS",
    load: ["churn", "--tls", "--conns", "50"],
    timed: true,
    transport: "tls",
    figures: churnFigures
  },
  {
    id: "churn-users",
    title: "the same with a password, 101 iterations",
    load: ["churn", "--conns", "50", "--user", benchUser.name, "--password", benchUser.password],
    timed: true,
    users: "cheap",
    figures: churnFigures
  },
  {
    id: "churn-costly",
    title: "the same with a password, 100,000 iterations",
    load: ["churn", "--conns", "50", "--user", benchUser.name, "--password", benchUser.password],
    timed: true,
    users: "costly",
    figures: churnFigures
  },
  {
    id: "churn-remembered",
    title: "the same, for clients that come back",
    load: ["churn", "--conns", "8", "--user", benchUser.name, "--password", benchUser.password, "--same-ids"],
    timed: true,
    users: "remembered",
    figures: churnFigures
  }
]

/** The scenarios that also run with workers, and their bars there. */
const withWorkers: ReadonlyMap<string, Bar | undefined> = new Map([
  ["sparse", times(0.75)],
  ["qos0", times(1.5)],
  ["qos1", times(1.4)],
  ["durable", times(0.7)],
  ["churn", times(0.7)],
  ["tls-qos0", undefined],
  ["tls-churn", undefined],
  ["storm", undefined]
])

/** The scenario with workers follows directly after the one with one process. */
export const scenarios: ReadonlyArray<Scenario> = single.flatMap((scenario) =>
  withWorkers.has(scenario.id) ? [scenario, onWorkers(scenario, withWorkers.get(scenario.id))] : [scenario]
)

/** The rows of the table of throughput in docs/reference/benchmarks.md. */
export const ordinaryRows: ReadonlyArray<string> = ["ordinary", "ordinary-offline", "ordinary-history", "ordinary-rule"]

export const connectRows: ReadonlyArray<string> = ["churn", "new-churn"]

/** The rows of the table at full load, and of the chart. */
export const headline: ReadonlyArray<string> = [
  "qos1",
  "idle",
  "durable",
  "workers-qos0",
  "workers-qos1",
  "workers-sparse",
  "workers-durable",
  "workers-churn"
]

/** The rows of `make bench WHAT=more`. */
export const moreRows: ReadonlyArray<string> = [
  "qos0",
  "qos2",
  "tls-qos0",
  "ws-qos0",
  "fanout",
  "fanin",
  "latency",
  "retained",
  "cluster-qos1"
]

/** The rows of `make bench WHAT=everyday`. */
export const everydayRows: ReadonlyArray<string> = [
  "pictures",
  "pictures-clean",
  "retain",
  "offline",
  "qos2-single",
  "subscriptions",
  "shared"
]

/** The rows of `make bench WHAT=fleet`. */
export const fleetRows: ReadonlyArray<string> = ["fleet", "tls-fleet", "chosen-fleet", "es256-fleet", "rs256-fleet"]

/**
 * Results that have to be 0. `given_up` is not one of them: it counts messages that took longer than half a second,
 * even if they arrived later.
 */
export const errorKeys: ReadonlyArray<string> = [
  "lost",
  "duplicates",
  "out_of_order",
  "conn_refused",
  "conn_lost",
  "sub_failures",
  "rejected",
  "bad_acks",
  "never_back",
  "sessions_lost",
  "failures"
]

export const scenarioNamed = (id: string): Scenario => {
  const found = scenarios.find((scenario) => scenario.id === id)
  if (found === undefined) {
    throw new Error(`unknown scenario "${id}". Choose from ${scenarios.map((scenario) => scenario.id).join(", ")}.`)
  }
  return found
}
