// Sends a GET request over a socket file of this program, with the runtime's own client. That loads no module, so it
// costs a fraction of http/requestHttpSocket.ts.

/** Returns undefined on runtimes without such a client. */
export const fetchOwnSocket = (socket: string, path: string, limitMillis: number): Promise<Response> | undefined =>
  typeof Bun === "undefined" || process.platform === "win32"
    ? undefined
    : Bun.fetch(`http://localhost${path}`, { unix: socket, keepalive: false, signal: AbortSignal.timeout(limitMillis) })
