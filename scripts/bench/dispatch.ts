// Runs one benchmark for `make bench WHAT=NAME`: `bun scripts/bench/dispatch.ts NAME [ARGUMENTS…]`, in the project's root.
import { spawnSync } from "node:child_process"
import process from "node:process"

type Variables = Readonly<Record<string, string>>

interface Benchmark {
  readonly does: string
  /** The variables that the script reads, for the list. */
  readonly variables?: string
  /** The targets to build first. */
  readonly needs?: "executable" | "package" | undefined
  /** A script that runs first. */
  readonly before?: ReadonlyArray<string> | undefined
  /** The script and its arguments. */
  readonly command: ReadonlyArray<string>
  /** Values for variables that are unset or empty. */
  readonly defaults?: Variables
  /** Values that the caller cannot change. */
  readonly fixed?: Variables
}

const [name = "list", ...extraArguments] = process.argv.slice(2)
const onExecutable = { EMQTTD: "dist/emqttd" }

const benchmarks = new Map(Object.entries<Benchmark>({
  brokers: {
    does: "measure the ordinary load and the full loads beside other brokers, into docs/reference/benchmarks.md",
    variables: "RUNS=3 SECS=3 QUICK=1 ONLY=qos0,fanout",
    needs: "executable",
    before: process.env["ONLY"] || process.env["FROM"] ? undefined : ["scripts/bench/bench.ts", "ordinary"],
    command: ["scripts/bench/bench.ts", ...extraArguments],
    defaults: onExecutable
  },
  ordinary: {
    does: "measure only the ordinary load, with and without stored messages, into docs/reference/benchmarks.md",
    variables: "RUNS=3 SECS=6",
    needs: "executable",
    command: ["scripts/bench/bench.ts", "ordinary"],
    defaults: onExecutable
  },
  connect: {
    does: "measure short connections to a warm and to a new process, into docs/reference/benchmarks.md",
    variables: "RUNS=3",
    needs: "executable",
    command: ["scripts/bench/bench.ts", "connect"],
    defaults: onExecutable
  },
  original: {
    does: "measure the benchmark of the Erlang emqttd, into docs/reference/benchmarks.md",
    variables: "CLIENTS=200000 WARMUP=20 SECS=20",
    needs: "executable",
    command: ["scripts/bench/original.ts"]
  },
  more: {
    does: "measure further rows beside other brokers, into docs/reference/benchmarks.md",
    variables: "RUNS=3 SECS=3",
    needs: "executable",
    command: ["scripts/bench/bench.ts", "more"],
    defaults: onExecutable
  },
  everyday: {
    does: "measure large, retained and queued messages beside other brokers, into docs/reference/benchmarks.md",
    variables: "RUNS=5 SECS=3",
    needs: "executable",
    command: ["scripts/bench/bench.ts", "everyday"],
    defaults: { ...onExecutable, RUNS: "5" }
  },
  fleet: {
    does: "measure a fleet that returns after a restart, into docs/reference/benchmarks.md",
    variables: "RUNS=3 DEVICES=10000 ONLY=fleet,tls-fleet,chosen-fleet,es256-fleet,rs256-fleet",
    needs: "executable",
    command: ["scripts/bench/bench.ts", "fleet"],
    defaults: onExecutable
  },
  check: {
    does: "compare the speed of dist/emqttd with the last release",
    variables: "ONLY=qos0 ROUNDS=15; BASE=/path/to/emqttd adds another build",
    needs: process.env["NEW"] ? undefined : "executable",
    command: ["scripts/bench/benchCheck.ts"]
  },
  workers: {
    does: "compare four workers with one process",
    variables: "RUNS=3 SECS=4 WARMUP=10",
    command: ["scripts/bench/bench.ts", ...extraArguments],
    defaults: { RUNS: "3", SECS: "4", WARMUP: "10" },
    fixed: {
      BROKERS: "emqttd",
      ONLY: ["qos0", "qos1", "tls-qos0", "churn", "tls-churn"].map((row) => `${row},workers-${row}`).join(",")
    }
  },
  startup: {
    does: "measure the start time and memory of dist/emqttd, into docs/reference/benchmarks.md",
    variables: "RUNS=15",
    needs: "executable",
    command: ["scripts/bench/startup.ts"]
  },
  migration: {
    does: "measure the migration of a large store of the last release, into docs/reference/benchmarks.md",
    variables: "MB=5000",
    needs: "executable",
    command: ["scripts/bench/migration.ts"]
  },
  costs: {
    does: "measure what access rules and rates cost on the packet path, into docs/reference/benchmarks.md",
    variables: "RUNS=9 SECS=1",
    needs: "executable",
    command: ["scripts/bench/costs.ts"],
    defaults: onExecutable
  },
  rules: {
    does: "measure what message rules cost",
    variables: "RUNS=5 SECS=3",
    needs: "executable",
    command: ["scripts/bench/messageRules.ts"],
    defaults: onExecutable
  },
  payloads: {
    does: "measure what a message rule costs on each format of payloads",
    variables: "RUNS=5 MESSAGES=1000000",
    needs: "executable",
    command: ["scripts/bench/payloads.ts"],
    defaults: onExecutable
  },
  kafka: {
    does: "measure the Kafka sink beside Mosquitto with a bridge in Go, into docs/reference/benchmarks.md",
    variables: "RUNS=3 SECS=4 WARMUP=10 MOSQUITTO=/path",
    needs: "executable",
    command: ["scripts/bench/kafka.ts"],
    defaults: onExecutable
  },
  plugins: {
    does: "measure what plugins cost in a thread and in process",
    variables: "RUNS=5 SECS=3",
    needs: "executable",
    command: ["scripts/bench/plugins.ts"],
    defaults: onExecutable
  },
  library: {
    does:
      "measure the built package beside aedes on Node.js, into docs/reference/benchmarks.md: AEDES=/folder/with/aedes",
    variables: "NODE=node RUNS=5 SECS=3",
    needs: "package",
    command: ["scripts/bench/library.ts"]
  },
  cluster: {
    does: "measure take-overs, and the time to join a cluster with much data",
    variables: "HOPS=600",
    needs: "executable",
    command: ["scripts/bench/clusterTimes.ts"],
    defaults: onExecutable
  },
  replicas: {
    does: "measure what the replicas of stores cost, beside the last release, into docs/reference/benchmarks.md",
    variables: "WARMUP=20 SECS=10 RUNS=3 MB=5000 ONLY=cpu|snapshot",
    needs: "executable",
    command: ["scripts/bench/replicas.ts"]
  },
  "lost-node": {
    does: "measure the recovery of a lost node from its replica, into docs/reference/benchmarks.md",
    variables: "CLIENTS=10000",
    needs: "executable",
    command: ["scripts/bench/lostNode.ts"]
  },
  move: {
    does: "measure the move of a session with a long queue",
    variables: "MIB=1000 BYTES=16000",
    needs: "executable",
    command: ["scripts/bench/longMove.ts"],
    defaults: onExecutable
  },
  receipts: {
    does: "measure the CPU time of commands without and with receipts, into docs/reference/benchmarks.md",
    variables: "WARMUP=20 SECS=10",
    needs: "executable",
    command: ["scripts/bench/receipts.ts"],
    defaults: onExecutable
  },
  "receipt-calls": {
    does: "time the calls about a receipt with many receivers, into docs/reference/benchmarks.md",
    variables: "RECEIVERS=1000,100000",
    needs: "executable",
    command: ["scripts/bench/receiptCalls.ts"],
    defaults: onExecutable
  },
  failures: {
    does: "measure how long clients wait when a node fails, into docs/reference/benchmarks.md",
    variables: "SESSIONS=10000; ONLY=storm BASE=/path/to/emqttd",
    needs: "executable",
    command: ["scripts/bench/failures.ts"],
    defaults: onExecutable
  },
  connections: {
    does: "measure 500,000 clients on this machine, into docs/reference/benchmarks.md",
    variables: "CLIENTS=500000",
    needs: "executable",
    command: ["scripts/bench/connections.ts"]
  },
  soak: {
    does: "measure memory during an hour of changing load",
    variables: "MINUTES=60",
    needs: "executable",
    command: ["scripts/bench/soak.ts"]
  },
  sizing: {
    does: "measure memory, disk and writes for each client and message, into docs/operate/sizing.md",
    needs: "executable",
    command: ["scripts/bench/sizing.ts"]
  },
  devices: {
    does: "measure a mass outage of watched devices, the memory of an offline device, and a search on four workers",
    variables: "WATCHED=100000 DEVICES=1000000",
    needs: "executable",
    command: ["scripts/bench/devices.ts"]
  },
  tenants: {
    does: "measure the CPU time of 100,000 devices in 10,000 tenants, and the latency beside a flooding tenant",
    variables: "TENANTS=10000 RUNS=3 SECS=10 ONLY=connect,flood",
    needs: "executable",
    command: ["scripts/bench/tenants.ts"],
    defaults: onExecutable
  },
  pauses: {
    does: "measure how long a client waits while another one causes much work",
    variables: "RUNS=5",
    needs: "executable",
    command: ["scripts/bench/pauses.ts"],
    defaults: onExecutable
  },
  bridge: {
    does: "measure bridges of Mosquitto and this broker",
    variables: "RUNS=3 SECS=3 MOSQUITTO=/path",
    command: ["scripts/bench/bridge.ts"]
  },
  store: {
    does: "measure the store beside other brokers",
    variables: "RUNS=3 ONLY=drain MOSQUITTO=/path FLASHMQ=/path",
    needs: "executable",
    command: ["scripts/bench/store.ts", ...extraArguments]
  },
  "store-size": {
    does: "measure a store with millions of messages, and a sleeping client",
    variables: "STORED=1000000 MINUTES=60",
    needs: "executable",
    command: ["scripts/bench/storeSize.ts"]
  },
  streams: {
    does: "measure ranges, charts, replay, memory and disk of a large stream",
    variables: "MESSAGES=10000000 TOPICS=10000 RUNS=3 SECS=3",
    needs: "executable",
    command: ["scripts/bench/streams.ts"],
    defaults: onExecutable
  },
  overload: {
    does: "measure the latency of connected clients under attack",
    variables: "SECONDS=30",
    command: ["scripts/overload/overload.ts"]
  }
}))

/** Ends this process if the program fails. */
const run = (program: string, args: ReadonlyArray<string>, env = process.env): void => {
  const { error, signal, status } = spawnSync(program, args, { env, stdio: "inherit" })
  if (error !== undefined) throw error
  if (signal !== null) console.error(`bench: ${signal} has ended ${[program, ...args].join(" ")}`)
  if (status !== 0) process.exit(status ?? 1)
}

const measure = ({ before, command, defaults = {}, fixed, needs }: Benchmark): void => {
  if (needs === "executable") run(process.env["MAKE"] || "make", ["--no-print-directory", "-s", "dist/emqttd"])
  if (needs === "package") run(process.execPath, ["scripts/release/npm/buildNpmPackage.ts"])
  const env = { ...process.env, ...fixed }
  for (const [key, value] of Object.entries(defaults)) env[key] ||= value
  if (before !== undefined) run(process.execPath, before, env)
  run(process.execPath, command, env)
}

const printList = (): void => {
  console.log("usage: make bench WHAT=NAME\n")
  for (const [key, { does, variables }] of benchmarks) {
    console.log(`  ${key.padEnd(12)} ${does}${variables === undefined ? "" : ` (${variables})`}`)
  }
}

const chosen = benchmarks.get(name)
if (chosen !== undefined) measure(chosen)
else if (name === "list") printList()
else {
  console.error(`bench: there is no benchmark "${name}". \`make bench WHAT=list\` shows all`)
  process.exit(2)
}
