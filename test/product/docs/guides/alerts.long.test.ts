// The guide about alerts reaches a mock of ntfy, a real SMTP server, and a mock of a heartbeat service.
import { assert, it } from "@effect/vitest"
import { createServer } from "node:http"
import { text } from "node:stream/consumers"
import { onTestFinished } from "vitest"
import { certificates } from "../../../support/certificates.ts"
import { eventually } from "../../../support/eventually.ts"
import { freePort } from "../../../support/freePort.ts"
import { missingSmtp, startSmtp } from "../../../support/SmtpServer.ts"
import { canRunGuides, Guide } from "./Guide.ts"

it.skipIf(missingSmtp !== undefined)("a loss and a warm freezer reach the reader", canRunGuides, async () => {
  const guide = new Guide("docs/guides/alerts.md")
  const requests: Array<string> = []
  const web = createServer(async (request, response) => {
    requests.push(`${request.url} ${await text(request)}`)
    response.end("{}")
  })
  const port = await freePort()
  await new Promise<void>((resolve) => web.listen(port, "127.0.0.1", resolve))
  onTestFinished(() => void web.close().closeAllConnections())
  const smtp = await startSmtp({ tls: "starttls", password: "PASSWORD" })
  await guide.forward(3001, port)
  await guide.forward(587, smtp.port)
  // The certificate of the mail server is for localhost.
  await guide.shell(`
    export NODE_EXTRA_CA_CERTS=${certificates().file("ca.crt")}
    emqttd() {
      set -- "\${@//https:\\/\\/ntfy.sh/http://localhost:3001}"
      command emqttd "\${@//mail.example.com/localhost}"
    }`)
  const arrives = (part: string) =>
    eventually(`a request has ${part}`, () => requests.some((one) => one.includes(part)))

  await guide.run("Acknowledge lost messages")
  await arrives("meter-7")
  await eventually("a mail names the client", () => smtp.mails.some((mail) => mail.text.includes("meter-7")))
  assert.include(await guide.shell("emqttd ctl alerts list"), "health: degraded")
  await guide.run()
  await arrives("/api/push/TOKEN")
  await arrives("The freezer is at -4 °C")
  assert.match(await guide.shell("emqttd ctl watches topics"), /rooms\/4\/state .* pending: payload.temp is 9.5/)
})
