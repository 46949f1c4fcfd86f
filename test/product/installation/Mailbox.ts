// The operator's mailbox, on a real SMTP server.
import type { AlertRow } from "../../../src/metrics/AlertRow.ts"
import type { startSmtp } from "../../support/SmtpServer.ts"
import type { Cluster } from "./Cluster.ts"
import type { Diary } from "./Diary.ts"

export class Mailbox {
  private readonly server: Awaited<ReturnType<typeof startSmtp>>
  private readonly diary: Diary
  private readonly expected: Array<AlertRow> = []

  constructor(server: Mailbox["server"], diary: Diary) {
    this.server = server
    this.diary = diary
  }

  async switchOn(cluster: Cluster): Promise<void> {
    const settings = [`url=smtp://127.0.0.1:${this.server.port}`, "start_tls=false"]
    await cluster.ctl(["channels", "add", "email", ...settings, "from=broker@example.com", "to=ann@example.com"])
  }

  get mails(): ReadonlyArray<string> {
    return this.server.mails.map(({ headers, text }) => `${headers["date"]} ${headers["subject"]}\n${text}`)
  }

  expect(...alerts: ReadonlyArray<AlertRow>): void {
    this.expected.push(...alerts)
  }

  /** Waits until mails have told the begin of each expected alert, with its subject. A busy channel sends one in 7
   * minutes, and first pays back up to five critical ones. */
  untilAllTold(): Promise<void> {
    const isTold = ({ kind, subject, title }: AlertRow) =>
      this.mails.flatMap((mail) => mail.split("\n\n")).some((section) =>
        kind === "device_missing"
          ? section.includes(`${subject} is offline since`)
          : new RegExp(`(Critical|Error|Warning): ${title}`).test(section) && section.includes(subject)
      )
    const untold = () =>
      this.expected.filter((alert) => !isTold(alert)).map(({ subject, title }) => `${title}: ${subject}`)
    return this.diary.until("a mail tells of each alert", untold, { minutes: 45 })
  }
}
