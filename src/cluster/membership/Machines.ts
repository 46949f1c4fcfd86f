// Decides which members are one machine. The workers of a node share a disk and a parent, so they fail and return
// together, and have one vote. The name and the address of a member show its machine.
import { Signal } from "../../base/std/hooks.ts"
import { nodeAddressOf } from "../../config/sections/cluster.ts"
import { nodeOfWorker } from "../../config/workerSettings.ts"

export class Machines {
  /** The other workers of this node, from its settings. They are never forgotten, because their stores are here. */
  readonly workers: ReadonlySet<string>
  /** Called when the address of another member has changed its `hostOf`. */
  readonly onHost = new Signal<[name: string]>()
  private readonly self: string
  /** Only for members with the name of a worker. */
  private readonly hosts = new Map<string, string>()

  constructor(self: string, workers: ReadonlyArray<string> = []) {
    this.self = self
    this.workers = new Set(workers)
  }

  areSame(one: string, other: string): boolean {
    return this.machineOf(one) === this.machineOf(other)
  }

  /** Counts the machines that have one of the `running` members, and those that have only `absent` ones. */
  count(running: Iterable<string>, absent: Iterable<string>): { readonly running: number; readonly absent: number } {
    const machines = new Set(Array.from(running, (name) => this.machineOf(name)))
    const { size } = machines
    for (const name of absent) machines.add(this.machineOf(name))
    return { running: size, absent: machines.size - size }
  }

  /** "": the host is unknown, or does not matter. */
  hostOf(name: string): string {
    return this.hosts.get(name) ?? ""
  }

  setAddress(name: string, address: string): void {
    const host = nodeAddressOf(address)?.host ?? ""
    const before = this.hostOf(name)
    this.setHost(name, host.startsWith("unix:") ? "unix:" : host)
    if (name !== this.self && this.hostOf(name) !== before) this.onHost.emit(name)
  }

  setHost(name: string, host: string): void {
    if (host !== "" && nodeOfWorker(name) !== undefined) this.hosts.set(name, host)
  }

  forget(name: string): void {
    this.hosts.delete(name)
  }

  /** The name alone is not enough: an operator may call two machines `mqtt-1@plant` and `mqtt-2@plant`. */
  machineOf(name: string): string {
    const member = this.workers.has(name) ? this.self : name
    const node = nodeOfWorker(member)
    return node === undefined ? member : `${node} ${this.hostOf(member)}`
  }
}
