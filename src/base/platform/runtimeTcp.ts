// Selects the TCP implementation for this runtime. TcpBun can be loaded anywhere but listens only on Bun.
import type { Tcp } from "./Tcp.ts"
import { tcpBun } from "./TcpBun.ts"
import { tcpNode } from "./TcpNode.ts"

export const tcp: Tcp = process.versions["bun"] === undefined ? tcpNode : tcpBun
