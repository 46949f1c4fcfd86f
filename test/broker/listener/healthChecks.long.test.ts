// The health checks of a load balancer are no warning and no alert, on any type of listener.
import { connect } from "node:net"
import { describe, expect, it } from "vitest"
import { defaultListener } from "../../../src/config/Settings.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { startInnerBrokerWithoutStore } from "../../support/innerBroker.ts"

const checks = ["", "GET /healthz HTTP/1.1\r\nHost: broker\r\n\r\n", "OPTIONS / HTTP/1.0\r\n\r\n"]
const proxyHeader = "PROXY TCP4 192.0.2.1 192.0.2.2 5000 1883\r\n"
const webSocketWithoutUpgrade = "GET /mqtt HTTP/1.1\r\nHost: broker\r\nSec-WebSocket-Version: 13\r\n\r\n"

describe.skipIf(opensslMissing !== undefined).each(["tcp", "ws", "tls", "wss"] as const)(
  "a listener of type %s",
  (type) => {
    it.for([false, true])(
      "takes health checks in silence, with proxy_protocol = %s",
      async (proxyProtocol, context) => {
        const isTls = type === "tls" || type === "wss"
        const files = isTls
          ? { certificate: certificates().file("server.crt"), key: certificates().file("server.key") }
          : {}
        const listeners = [{ ...defaultListener, type, address: "127.0.0.1", port: 0, proxyProtocol, ...files }]
        const { broker, stop } = await startInnerBrokerWithoutStore((all) => ({ ...all, listeners }))
        context.onTestFinished(stop)
        const { refused } = broker.recorders.troubles
        const { lastLines } = broker.services.log
        const before = lastLines.all.length
        const send = (bytes: string) =>
          new Promise((resolve) =>
            connect(broker.addresses[0]?.port ?? 0, "127.0.0.1").on("error", () => {}).on("close", resolve).resume()
              .end(bytes)
          )
        for (
          const bytes of proxyProtocol ? [...checks, ...checks.map((one) => proxyHeader + one)] : checks
        ) await send(bytes)
        expect([lastLines.all.slice(before), refused.all]).toEqual([[], []])

        await send(
          (proxyProtocol ? proxyHeader : "") + (isTls ? "\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0" : webSocketWithoutUpgrade)
        )
        await eventually("a client with a mistake is noticed", () => refused.all.length > 0)
        expect(refused.all).toHaveLength(1)
      }
    )
  }
)
