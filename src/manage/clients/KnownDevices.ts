// The services that tell the core and other features about devices. They are optional.
import { Context } from "effect"
import type { EventInfo } from "../../metrics/ClientEvents.ts"

export class KnownDevices extends Context.Service<KnownDevices, {
  /** The times are those of the broker's clock. */
  find(clientId: string): { readonly connectedAt: number; readonly lastSeenAt: number } | undefined
  /** For work in slices. Undefined stands for a step that found no device. */
  all(): Iterable<{ readonly clientId: string } | undefined>
  /** Also finds a client that is listed under its login. */
  findClient(clientId: string): { readonly connectedAt: number } | undefined
  /** True if this client id has last logged in from the network of that address. */
  hasComeFrom(clientId: string, address: string, userName?: string): boolean
  onRefused(clientId: string, info: EventInfo): void
  readonly labels: { find(clientId: string): { readonly display_name: string } | undefined }
}>()("emqttd/KnownDevices") {}

interface Late {
  /** When each one was found to be late. */
  readonly foundAt: ReadonlyMap<string, number>
}

export class WatchedDevices extends Context.Service<WatchedDevices, {
  readonly lateDevices: Late
  readonly lateTopics: Late
  readonly devices: {
    /** The first watched client ids. */
    readonly sample: ReadonlyArray<string>
    /** True if a watch or a label names the device. */
    isNamed(clientId: string): boolean
    /** The watches of the device. */
    covering(clientId: string): ReadonlyArray<unknown>
  }
}>()("emqttd/WatchedDevices") {}
