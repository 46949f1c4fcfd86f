// Each node has a network namespace of its own. Clients and ctl use socket files, so cuts do not affect them.
// Invariant: a node that restarts gets its former namespace.
import { existsSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { type ClusterNode, NodeFarm, type NodeHost } from "../ClusterNode.ts"
import { Network, type WireQuality } from "./Network.ts"

/** Short time-outs, because each split waits for them. */
const soon = [
  "--set",
  "cluster.heartbeat_interval=500ms",
  "--set",
  "cluster.connect_timeout=1s",
  "--set",
  "cluster.forward_timeout=1s",
  "--set",
  "cluster.claim_timeout=1s",
  "--set",
  "cluster.takeover_timeout=2s"
]

/** libfaketime; undefined: it is not here. */
export const faketime: string | undefined = (() => {
  const lib = "/usr/lib"
  const found = existsSync(lib) ? readdirSync(lib).map((name) => join(lib, name, "faketime", "libfaketime.so.1")) : []
  return found.find((file) => existsSync(file))
})()

export class NetFarm extends NodeFarm {
  readonly network = new Network()
  /** Seconds by which a node's clock is ahead, by its name; asked when it starts. */
  readonly clocks = new Map<string, number>()
  private readonly hosts = new Map<string, NodeHost>()

  protected override async hostFor(name: string): Promise<NodeHost> {
    let host = this.hosts.get(name)
    if (host === undefined) {
      const address = `10.99.0.${this.hosts.size + 1}`
      const secret = join(this.directory, "secret")
      writeFileSync(secret, "one secret for all\n")
      host = {
        within: await this.network.node(address),
        environment: this.clockOf(name),
        listen: `${address}:4370`,
        args: [...soon, "--cluster-secret-file", secret]
      }
      this.hosts.set(name, host)
    }
    return host
  }

  /** Each of `from` to each of `to`, one way. */
  async wires(
    from: ReadonlyArray<ClusterNode>,
    to: ReadonlyArray<ClusterNode>,
    quality: WireQuality = {}
  ): Promise<void> {
    await Promise.all(
      from.flatMap((one) => to.map((other) => this.network.wire(this.addressOf(one), this.addressOf(other), quality)))
    )
  }

  override close(): void {
    super.close()
    this.network.close()
  }

  private addressOf({ name }: ClusterNode): string {
    const host = this.hosts.get(name)
    if (host === undefined) throw new Error(`${name} is nowhere`)
    return host.listen.split(":")[0] ?? ""
  }

  private clockOf(name: string): NodeHost["environment"] {
    const seconds = this.clocks.get(name) ?? 0
    if (seconds === 0 || faketime === undefined) return {}
    return {
      LD_PRELOAD: faketime,
      FAKETIME: `${seconds > 0 ? "+" : ""}${seconds}s`,
      FAKETIME_DONT_FAKE_MONOTONIC: "1"
    }
  }
}
