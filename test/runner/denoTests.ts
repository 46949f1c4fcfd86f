// The test files of `make test-deno`: the conformance tests, and those that reach code which differs between Bun and
// Deno. That is `src/platform/`, and the `node:` modules, which each runtime implements itself. `make test-deno-all` runs
// all files, and testLists.test.ts checks this list.

const groups = {
  "the protocol, and its use of Buffer": ["conformance/*", "mqtt/*"],
  "sockets, TLS, WebSocket and HTTP": [
    "{platform,listener,http}/**/*",
    "library/{createBroker,handle}",
    "manage/AdminSocket",
    "bridge/{connections,twoBrokers}",
    "broker/slowConsumer",
    "cli/{bridge/tryPeer,client/BrokerClient,client/clients,listeners}",
    "cluster/{Dialer,Links,discovery,handshake}",
    "connection/httpRules",
    "e2e/{mosquitto,mosquittoTls,mqttjs,systemAuthorities,websocket}",
    "web/{dashboard,eventStream}"
  ],
  "threads and cryptography": [
    "access/{authentication,scram}/*",
    "e2e/{guessing,passwords,watchdog}",
    "plugin/{batches,examples,failures,plugins}"
  ],
  "SQLite and files": [
    "store/**/*",
    "bridge/readPassword",
    "broker/{durable,storeFailure}",
    "cli/{dataDirectory,store}",
    "cluster/{localSecret,secretFile}",
    "config/{secrets,textFiles}",
    "crash/crash"
  ],
  "signals and processes": [
    "cli/{openFiles,reload,start,systemd,workers}",
    "cluster/processes",
    "e2e/process",
    "release/deno"
  ],
  "drivers of databases": ["access/backends/*", "{connection,e2e}/databases", "messageRules/sinks/{sinks,*Sink}"],
  "the event loop": ["otp/*", "broker/{clock,fairness}"],
  "compression, time zones and regular expressions": ["messageRules/sql/functions/*"],
  "files that skip themselves on Deno": ["cluster/simulator/simulator", "release/npmPackage"]
}

export const denoTests = Object.values(groups).flat().map((pattern) => `test/${pattern}.test.ts`)
export const denoTestsOfRelease = denoTests
