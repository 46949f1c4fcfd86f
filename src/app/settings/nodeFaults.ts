// Finds out whether this node can apply settings, without changing anything: it reads their files and tries their ports.
import { Effect } from "effect"
import type { KeyFault } from "../../config/guard/tablesOf.ts"
import { enabledHttpListeners, httpTable } from "../../config/httpListeners.ts"
import { httpDefaults } from "../../config/sections/http.ts"
import { unixPathOf } from "../../config/sections/listener.ts"
import { defaultWebSocketListener, type Settings } from "../../config/Settings.ts"
import { tcp } from "../../platform/runtimeTcp.ts"
import type { TcpHandlers } from "../../platform/Tcp.ts"
import { accessFaults, certificateFaults, messageRuleFaults } from "./fileFaults.ts"

/** The ports that this process has open. A listener may take over a port from another one of its kind. */
export interface OpenPorts {
  readonly mqtt: ReadonlyArray<number>
  readonly http: ReadonlyArray<number>
}

export const nodeFaults = Effect.fnUntraced(function* (settings: Settings, open: OpenPorts) {
  const faults: ReadonlyArray<KeyFault> = [
    ...yield* accessFaults(settings),
    ...yield* certificateFaults(settings),
    ...(yield* messageRuleFaults(settings)).map(faultOfLine),
    ...yield* portFaults(settings, open)
  ]
  return faults
})

/** Splits "message_rules.a.sql:1:8: expected FROM" into its key and "line 1, column 8: expected FROM". */
const faultOfLine = (whole: string): KeyFault => {
  const [, key = "", line, column, message = whole] = /^([^:]*)(?::(\d+):(\d+))?: (.*)$/s.exec(whole) ?? []
  return { key, message: line === undefined ? message : `line ${line}, column ${column}: ${message}` }
}

const turnAway: TcpHandlers<void> = { open: (socket) => socket.destroy(), data() {}, drain() {}, close() {} }

/** The broker goes on without a default listener whose port is in use. So those are left out. */
const portFaults = (settings: Settings, open: OpenPorts): Effect.Effect<ReadonlyArray<KeyFault>> => {
  const { http, listeners, node: { worker } } = settings
  const wanted = [
    ...listeners.filter((one) => one.enabled && one !== defaultWebSocketListener && !open.mqtt.includes(one.port))
      .map(({ address, name, port }) => ({ table: `listeners.${name}`, address, port, reusePort: worker > 0 })),
    ...(worker > 1 ? [] : enabledHttpListeners(settings))
      .filter(({ name, port }) => !(name === "http" && http === httpDefaults) && !open.http.includes(port))
      .map((one) => ({ table: httpTable(one), address: one.address, port: one.port, reusePort: false }))
  ].filter(({ address }) => unixPathOf(address) === undefined)
  const tried = Effect.partition(
    wanted,
    ({ table, ...options }) =>
      options.port === 0 && options.reusePort
        ? Effect.fail<KeyFault>({
          key: `${table}.port`,
          message: "0 does not work with several workers; choose a port"
        })
        : Effect.mapError(
          Effect.scoped(tcp.listen({ ...options, backlog: 1 }, turnAway)),
          ({ message, reason }): KeyFault => ({
            key: `${table}.${reason === "AddressNotAvailable" ? "address" : "port"}`,
            message
          })
        )
  )
  return Effect.map(tried, ([, faults]) => faults)
}
