// The types of listeners. It has no imports, so the dashboard uses it too.

export const listenerTypes = ["tcp", "tls", "ws", "wss"] as const
export type ListenerType = (typeof listenerTypes)[number]

export const tlsTypes = ["tls", "wss"] as const

export const isTlsType = (type: string): boolean => tlsTypes.some((one) => one === type)

export const isWebSocketType = (type: string): boolean => type === "ws" || type === "wss"

/** The default port of each type, as in the original. */
export const usualPorts: { readonly [Type in ListenerType]: number } = { tcp: 1883, tls: 8883, ws: 8083, wss: 8084 }
