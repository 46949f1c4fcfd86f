import { Effect } from "effect"
import { once } from "node:events"
import { createServer } from "node:http"
import { onTestFinished } from "vitest"
import { channelDefaults } from "../../../../src/features/alerts/settings/channels.ts"
import type { Settings } from "../../../../src/config/Settings.ts"
import { defect } from "../../../../src/metrics/generalAlerts.ts"
import { channelFailing, heartbeatFailing, mailRefused } from "../../../../src/features/alerts/channels/alerts.ts"
import { hurryUntil, openInbox, skip } from "../channels/Inbox.ts"
import { startSmtp } from "../../../support/SmtpServer.ts"
import type { Cause } from "../Cause.ts"

export const causes: ReadonlyArray<Cause> = [{
  kind: channelFailing,
  cause: async ({ start }) => {
    const inbox = await openInbox()
    inbox.status = 404
    const inner = await start((settings) => ({ ...settings, channels: [...settings.channels, inbox.channel("chat")] }))
    inner.broker.services.log.alerts.report(defect, "part", "a crash")
    await hurryUntil("an attempt", () => inbox.attempts > 0, inner)
    const end = async () => {
      inbox.status = 200
      skip(10 * 60_000, inner)
      await hurryUntil("a retry", () => inbox.received.length > 0, inner)
    }
    return { subject: "chat", message: /^The channel chat takes no notification: .*404/, end }
  }
}, {
  kind: mailRefused,
  cause: async ({ start }) => {
    const server = await startSmtp({ tls: "none" })
    const to = (...all: Array<string>) => (settings: Settings): Settings => ({
      ...settings,
      channels: [...settings.channels.filter(({ name }) => name !== "mail"), {
        ...channelDefaults,
        name: "mail",
        type: "email",
        url: `smtp://127.0.0.1:${server.port}`,
        startTls: false,
        from: "broker@x.test",
        to: all,
        kinds: [defect.name]
      }]
    })
    const inner = await start(to("ann@x.test", "unknown@x.test"))
    inner.broker.services.log.alerts.report(defect, "part", "a crash")
    await hurryUntil("a mail", () => server.mails.length > 0, inner)
    const end = () => Effect.runPromise(inner.broker.reload(to("ann@x.test")(inner.broker.currentSettings)))
    return { subject: "mail", message: /refuses mail for unknown@x\.test\./, end }
  }
}, {
  kind: heartbeatFailing,
  cause: async ({ start }) => {
    let status = 404
    const server = createServer((_, response) => response.writeHead(status).end())
    await once(server.listen(0, "127.0.0.1"), "listening")
    onTestFinished(() => void server.close().closeAllConnections())
    const heartbeatUrl = `http://127.0.0.1:${Object(server.address()).port}/`
    await start((settings) => ({ ...settings, alerts: { ...settings.alerts, heartbeatUrl, heartbeatMillis: 100 } }))
    return { message: /status 404/, end: () => status = 200 }
  }
}]
