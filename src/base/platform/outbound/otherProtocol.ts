// Recognises a port that expects another protocol than MQTT, by the first bytes of its response.

export type OtherProtocol = "TLS" | "WebSocket"

/** No CONNACK begins like a TLS alert or like a response of HTTP. */
export const otherProtocol = (first: Buffer): OtherProtocol | undefined => {
  if (first[0] === 0x15 && first[1] === 3) return "TLS"
  return first.toString("latin1", 0, 5) === "HTTP/" ? "WebSocket" : undefined
}

export const portExpects: Readonly<Record<OtherProtocol, string>> = {
  TLS: "this port expects TLS",
  WebSocket: "this port expects HTTP or WebSocket"
}

/** The advice for an address with a scheme, such as that of a bridge. */
export const schemeAdvice: Readonly<Record<OtherProtocol, string>> = {
  TLS: "Use mqtts:// or wss://",
  WebSocket: "Use ws://, wss:// or the MQTT port"
}
