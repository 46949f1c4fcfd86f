// Lets a handler take the socket of its request for another protocol. The runtimes cannot make a Response with the
// status 101, so the new owner writes that response itself.
import type { TcpSocket } from "../../base/platform/Tcp.ts"

/** Gets the events of the socket from now on. */
export interface Upgraded {
  readonly data: (chunk: Buffer) => void
  readonly drain: () => void
  readonly close: () => void
}

type Upgrade = (socket: TcpSocket) => Upgraded

const upgrades = new WeakMap<Response, Upgrade>()

/** The handler has to return the same object, not a copy. */
export const upgradeResponse = (upgrade: Upgrade): Response => {
  const response = new Response(null, { status: 426 })
  upgrades.set(response, upgrade)
  return response
}

export const upgradeOf = (response: Response): Upgrade | undefined => upgrades.get(response)
