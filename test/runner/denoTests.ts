// The test files that run on Deno. They reach code that differs between Bun and Deno: `src/platform/`, and the `node:`
// modules, which each runtime implements itself. `make test-deno-all` runs all files.

/** `make test-deno`: each part of the runtime, with its own tests. */
const parts = {
  "the protocol, and its use of Buffer": ["conformance/*", "mqtt/*"],
  "sockets, TLS, WebSocket and HTTP": [
    "{platform,listener}/**/*",
    "http/{limits,listeners,requests,serveOnSocket}",
    "kafka/{faultyNodes,recordBatch}",
    "library/{createBroker,handle}",
    "manage/AdminSocket",
    "broker/slowConsumer",
    "cli/{bridge/tryRemote,client/BrokerClient}",
    "cluster/{Dialer,discovery,handshake}",
    "connection/httpRules",
    "e2e/{mqttjs,systemCas}",
    "notify/channels/email",
    "web/eventStream"
  ],
  "threads and cryptography": ["access/{authentication,scram}/*", "plugin/{batches,examples}"],
  "SQLite and files": [
    "store/{damage,sqliteSettings,threadEnds,transfer}",
    "bridge/readPassword",
    "broker/storeFailure",
    "cluster/{localSecret,secretFile}",
    "config/{secrets,textFiles}"
  ],
  "signals and processes": ["cli/{openFiles,reload}"],
  "drivers of databases": ["access/backends/*", "messageRules/sinks/{influx,mysql,postgres,redis}Sink"],
  "the event loop": ["otp/{Actor,Scheduler,TimerWheel,beats,inSlices}", "broker/fairness"],
  "compression, time zones and regular expressions": ["messageRules/sql/functions/*"]
}

/** `make release-check`: whole brokers on those parts. Deno starts each process from the source, which takes seconds. */
const wholes = {
  "sockets, TLS, WebSocket and HTTP": [
    "http/**/*",
    "bridge/{connections,twoBrokers}",
    "cli/{client/clients,ctlLogin,listeners}",
    "cluster/Links",
    "e2e/{mosquitto,mosquittoTls,websocket}",
    "tenants/walk",
    "web/{dashboard,sso}"
  ],
  "threads and cryptography": ["e2e/{guessing,passwords,watchdog}", "plugin/{failures,plugins}"],
  "SQLite and files": ["store/**/*", "broker/durable", "cli/{dataDirectory,store}", "crash/crash"],
  "signals and processes": [
    "cli/{memorySum,start,systemd,workers}",
    "cluster/processes",
    "e2e/process",
    "release/deno"
  ],
  "drivers of databases": [
    "{connection,e2e}/databases",
    "kafka/{builds,client,logins}",
    "messageRules/sinks/{sinks,*Sink,mysqlLogin}"
  ],
  "the event loop": ["otp/*", "broker/clock"],
  "the bundler of the dashboard": ["dashboard/everyPart"]
}

const filesOf = (groups: Record<string, Array<string>>) =>
  Object.values(groups).flat().map((pattern) => `test/${pattern}.test.ts`)

export const denoTests = filesOf(parts)
export const denoTestsOfRelease = filesOf(wholes)
