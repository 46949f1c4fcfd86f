// Measures the service of connected clients during each attack and without one.
// Run it with `make bench WHAT=overload` on an idle machine. SECONDS (default 30) sets the length of
// each measurement.
import { execFileSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { runtimeName } from "../../src/base/platform/runtimeName.ts"
import { type Conditions, type Measured, tlsListener, underAttack } from "./underAttack.ts"

const seconds = Number(process.env["SECONDS"] ?? 30)
const root = path.resolve(import.meta.dirname, "../..")

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-overload-ca-"))
execFileSync("sh", [path.join(root, "scripts/test-ca.sh"), folder])

const rows: ReadonlyArray<readonly [title: string, conditions: Omit<Conditions, "seconds">]> = [
  ["no attack", { attack: undefined, connections: 0, settings: [] }],
  [
    "connection flood, 100 at a time, max_connections = 200",
    { attack: "flood", connections: 100, settings: ["listeners.tcp.max_connections=200"] }
  ],
  ["1,000 silent TCP connections", { attack: "half-open", connections: 1_000, settings: [] }],
  ["1,000 CONNECTs, a byte a second", { attack: "slow-loris", connections: 1_000, settings: [] }],
  [
    "1,000 half-open TLS handshakes",
    {
      attack: "half-open-tls",
      connections: 1_000,
      settings: [],
      file: tlsListener(path.join(folder, "server.crt"), path.join(folder, "server.key"))
    }
  ]
]

const count = (number: number): string => String(number).replace(/\B(?=(\d{3})+$)/g, ",")

const row = (title: string, { attack, service }: Measured): string => {
  const refused = Object.values(attack?.refused ?? {}).reduce((sum, one) => sum + one, 0)
  const cells = [
    count(attack?.opened ?? 0),
    count(refused),
    count(service.sent),
    String(service.lost),
    String(service.pending + service.broken),
    service.p50.toFixed(2),
    service.p99.toFixed(2),
    service.max.toFixed(0)
  ]
  return `| ${title} | ${cells.join(" | ")} |`
}

console.log(
  `${runtimeName}, ${os.cpus().length} cores shared by broker, attacker and measured clients, ${seconds} s each\n`
)
console.log(
  "| | connections opened | refused in CONNACK | messages | lost | no response or broken | p50 ms | p99 ms | max ms |"
)
console.log("|---|---:|---:|---:|---:|---:|---:|---:|---:|")
for (const [title, conditions] of rows) console.log(row(title, await underAttack({ ...conditions, seconds })))
fs.rmSync(folder, { recursive: true, force: true })
