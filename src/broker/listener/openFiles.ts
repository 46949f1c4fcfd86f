// Distributes the files that this process may open among the sockets of all listeners. Pure. Without free files a
// runtime uses all its CPU time or accepts no more connections, so the sockets must stay below the system's limit.
// A listener may use all slots that the others leave free. Only TLS handshakes and refusals have fixed shares, because
// they do not count as connections.
import { sumOf } from "../../base/std/collections.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import type { ListenerSettings } from "../../config/Settings.ts"

/**
 * Number of sockets of one listener that may wait for a refusal at their CONNECT. Further sockets are closed at once.
 */
export const refusalsAtATime = 256

/** Files that are not client sockets: listeners, store, log and files of the runtime. */
const filesKeptBack = 64

/** If the limit allows fewer clients than this, the operator gets a warning. */
const fewClients = 4_096

export interface OpenFileShares {
  /** Limit of connections for all listeners together. */
  readonly connections: number
  /** Limit of sockets that may wait for a refusal, for all listeners together. */
  readonly refusals: number
  /** Limit for one listener: TLS handshakes, or connections that wait for their PROXY header. */
  readonly handshakes: number
  /** True if the operator should get a warning. */
  readonly isLow: boolean
}

const hasHandshakes = ({ proxyProtocol, type }: ListenerSettings): boolean => proxyProtocol || isTlsType(type)

/** `limit` is the number of open files; Infinity if unknown. */
export const shareOpenFiles = (limit: number, listeners: ReadonlyArray<ListenerSettings>): OpenFileShares => {
  const enabled = listeners.filter((listener) => listener.enabled)
  const files = Math.max(4, limit - filesKeptBack)
  const shaking = enabled.filter(hasHandshakes)
  const handshakes = Math.max(1, Math.floor(files / 4 / Math.max(1, shaking.length)))
  const taken = sumOf(shaking, ({ maxHandshakes }) => Math.min(maxHandshakes, handshakes))
  const refusals = Math.max(1, Math.min(refusalsAtATime * enabled.length, Math.floor(files / 8)))
  const connections = Math.max(1, files - taken - refusals)
  return { connections, refusals, handshakes, isLow: connections < fewClients }
}

export const withinShares = (listener: ListenerSettings, { handshakes }: OpenFileShares): ListenerSettings =>
  hasHandshakes(listener) && listener.maxHandshakes > handshakes ? { ...listener, maxHandshakes: handshakes } : listener
